//! The recipes for dumps in `docs/operate/backup-and-recovery.md`, as printed, with other names than the defaults.

use std::fs;

use crate::support::{Client, Lab, eventually, tests_dir};

struct Recipe {
    /// The image in the guide. Its repository is the name of an image of `tests/images`.
    image: &'static str,
    environment: &'static str,
    /// Runs the statements of its input as the administrator.
    administrator: &'static str,
    /// Creates the database `shop` with the table `notes`, which the role `app` may read.
    setup: &'static str,
    /// Prints the notes as that role, with its password.
    read: &'static str,
}

#[test]
fn dump_of_postgres_has_all_databases_and_roles() {
    Recipe {
        image: "postgres:17",
        environment: "{POSTGRES_USER: Shop-admin, POSTGRES_PASSWORD: secret}",
        administrator: "psql -U Shop-admin -d postgres -v ON_ERROR_STOP=1",
        setup: r"CREATE ROLE app LOGIN PASSWORD 'word'; CREATE DATABASE shop;
            \connect shop
            CREATE TABLE notes AS SELECT 'saved' AS note; GRANT SELECT ON notes TO app;",
        read: "env PGPASSWORD=word psql -h 127.0.0.1 -U app -d shop -Atc",
    }
    .test();
}

#[test]
fn dump_of_mariadb_has_all_databases_and_roles() {
    Recipe {
        image: "mariadb:11",
        environment: "{MARIADB_ROOT_PASSWORD: two words, MARIADB_DATABASE: other}",
        administrator: "mariadb '--password=two words'",
        setup: "CREATE USER app@localhost IDENTIFIED BY 'word'; CREATE DATABASE shop;
            CREATE TABLE shop.notes AS SELECT 'saved' AS note; GRANT SELECT ON shop.notes TO app@localhost;",
        read: "mariadb --user=app --password=word --skip-column-names shop --execute",
    }
    .test();
}

impl Recipe {
    fn test(&self) {
        let (name, _) = self.image.split_once(':').unwrap();
        let lab = &Lab::start(&format!("dump-{name}"), 1, 0);
        let (drover, dir) = (Client { lab, host: "m1", program: "drover" }, lab.host_dir("m1"));
        let sh = |line: &str| lab.sh("m1", &format!("cd {} && {line}", dir.display()));
        drover.load(name);
        fs::write(dir.join("compose.yaml"), self.compose_file(name)).unwrap();
        fs::write(dir.join("setup.sql"), self.setup).unwrap();
        sh("drover stack deploy --detach=false --resolve-image never -c compose.yaml shop").success();
        sh(&format!("drover exec -i shop_db.1 {} <setup.sql", self.administrator)).success();
        sh("mkdir target && echo 'a passphrase' | drover backup target set $PWD/target").success();
        eventually("the volume is saved", || {
            let text = sh("drover backup run shop").into_result()?;
            if text.contains("Saved shop_data") { Ok(()) } else { Err(text) }
        });

        // A dump is loaded into a new server.
        drover.run("volume restore shop_data").prints(&["restored shop_data"]);

        assert_eq!(
            sh(&format!("drover exec shop_db.1 {} 'SELECT * FROM notes'", self.read)).success(),
            "saved"
        );
    }

    fn compose_file(&self, name: &str) -> String {
        let page = fs::read_to_string(tests_dir().join("../docs/operate/backup-and-recovery.md")).unwrap();
        let mut blocks = page.split("```").filter_map(|block| block.strip_prefix("yaml\n"));
        let recipe = blocks.find(|it| it.contains(self.image) && it.contains("restore_command")).unwrap();
        recipe.replace(self.image, &format!("{name}\n    environment: {}", self.environment))
    }
}
