//! PostgreSQL and MariaDB never run twice on their files, wherever an image keeps them in its volume.

use crate::support::{Client, Lab, Service, eventually};

const NODE_REFUSAL: &str = "runs the database in volume";

/// The place of a database in an image.
struct Layout {
    image: &'static str,
    target: &'static str,
    /// The directory of the database below the target.
    directory: &'static str,
}

const RED_HAT_POSTGRES: Layout =
    Layout { image: "postgres", target: "/var/lib/pgsql/data", directory: "userdata" };
const LAYOUTS: &[Layout] = &[
    Layout { image: "postgres", target: "/var/lib/postgresql/data", directory: "" },
    Layout { image: "postgres", target: "/var/lib/postgresql", directory: "18/docker" },
    RED_HAT_POSTGRES,
    Layout { image: "postgres", target: "/bitnami/postgresql", directory: "data" },
    Layout { image: "mariadb", target: "/var/lib/mysql", directory: "" },
    Layout { image: "mariadb", target: "/var/lib/mysql", directory: "data" },
    Layout { image: "mariadb", target: "/bitnami/mariadb", directory: "data" },
    Layout { image: "mariadb", target: "/config", directory: "databases" },
];

impl Layout {
    /// Returns the arguments of a service whose script alone knows the directory of the database.
    fn arguments(&self, volume: &str, target: &str) -> String {
        let dir = format!("{target}/{}", self.directory);
        let script = if self.image == "postgres" {
            format!("export PGDATA={dir} POSTGRES_PASSWORD=secret; exec /docker-entrypoint.sh postgres")
        } else {
            format!(
                "mkdir -p {dir} /run/mysqld; chown mysql {dir} /run/mysqld; \
                 test -d {dir}/mysql || mariadb-install-db --user=mysql --datadir={dir} --skip-test-db; \
                 exec mariadbd --user=mysql --datadir={dir}"
            )
        };
        format!("--mount source={volume},target={target} {} sh -c '{script}'", self.image)
    }

    /// Waits until the only container of the service `db` answers a query.
    fn wait_for_single_server(&self, lab: &Lab) {
        let client = if self.image == "postgres" { "psql -U postgres -c" } else { "mariadb -e" };
        eventually("one server answers", || {
            let containers = lab.drover("m1", "ps -q --filter name=db").success();
            assert!(containers.lines().count() <= 1, "two servers run: {containers}");
            lab.drover("m1", &format!("exec {containers} {client} 'select 1'")).into_result()
        });
    }

    fn check(&self, lab: &Lab, volume: &str) {
        let client = Client { lab, host: "m1", program: "drover" };
        let usual = self.arguments(volume, self.target);
        client
            .run(&format!("service create --detach --name db --replicas 2 {usual}"))
            .fails_with(&["risk two-writers"]);

        // At another target, only the node can tell.
        let arguments = self.arguments(volume, "/srv/state");
        let db = Service::create(lab, "m1", "db", &arguments);
        self.wait_for_single_server(lab);
        // The managers refuse once they have the report of the node.
        match client.run("service scale --detach db=2").into_result() {
            Ok(_) => drop(db.wait_for_error(NODE_REFUSAL)),
            Err(refusal) => assert!(refusal.contains("risk two-writers"), "{refusal}"),
        }
        self.wait_for_single_server(lab);
        remove(lab, &db);
        if self.directory.is_empty() {
            return;
        }

        let db = Service::create(lab, "m1", "db", &format!("--replicas 2 {arguments}"));
        db.wait_for_error(NODE_REFUSAL);
        self.wait_for_single_server(lab);
        client.wait_for_output("why", "several replicas write to the database");

        let files = format!("--mount source={volume},target=/files {} sleep 999", self.image);
        let web = Service::create_with_quick_stop(lab, "m1", "web", &files);
        web.wait_until_running(1);
        web.remove();
        remove(lab, &db);
    }
}

fn remove(lab: &Lab, db: &Service<'_>) {
    db.remove();
    eventually("the database has stopped", || {
        let containers = lab.drover("m1", "ps -q --filter name=db").success();
        if containers.is_empty() { Ok(()) } else { Err(containers) }
    });
}

fn start(name: &str, images: &[&str]) -> Lab {
    let lab = Lab::start(name, 1, 0);
    for image in images {
        Client { lab: &lab, host: "m1", program: "drover" }.load(image);
    }
    lab
}

#[test]
fn postgres_below_the_top_of_its_volume_runs_once() {
    RED_HAT_POSTGRES.check(&start("nested-database", &["postgres"]), "data");
}

#[test]
fn all_layouts_run_once() {
    let lab = start("database-layouts", &["postgres", "mariadb"]);
    for (number, layout) in LAYOUTS.iter().enumerate() {
        layout.check(&lab, &format!("data{number}"));
    }
}
