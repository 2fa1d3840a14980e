//! Pages whose assets only their own version has.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::support::{Browser, Lab, Service, eventually, image_archive};

const ASSETS: u64 = 30;
/// The time for which the last old replica serves assets.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
const PROGRAM: &str = r#"mkdir /site; cd /site; cat /etc/hostname >replica
echo "<title>$HASH</title><script>loaded = 0</script>" >index.html
for i in $(seq $ASSETS); do echo "loaded++" >$i-$HASH.js; echo "<script src=$i-$HASH.js></script>" >>index.html; done
echo "server { listen 80; root /site; add_header Cache-Control no-store; }" >/etc/nginx/conf.d/default.conf
exec nginx -g "daemon off;"
"#;
/// Returns the version of a page, its number of loaded assets and their failures, once it has finished loading.
const READ_PAGE: &str = "
    const complete = new Promise(done => document.readyState === 'complete' ? done() : addEventListener('load', done));
    const failed = () => performance.getEntriesByType('resource').filter(it => it.responseStatus !== 200);
    return complete.then(() => [document.title, window.loaded, failed().map(it => `${it.name} ${it.responseStatus}`)]);";

#[test]
fn browser_loads_hashed_assets_during_an_update() {
    let lab = Lab::start("assets", 1, 0);
    lab.load_on_all_hosts(&image_archive("nginx"));
    let flags = "--no-resolve-image --replicas 2 --publish published=8080,target=80,app_protocol=http \
                 --update-monitor 100ms --update-delay 1h -e HASH=old";
    Service::create(&lab, "m1", "web", &format!("{flags} -e ASSETS={ASSETS} nginx sh -c '{PROGRAM}'"))
        .wait_until_running(2);
    let mut replicas = BTreeSet::new();
    eventually("both replicas answer", || {
        replicas.insert(lab.sh("m1", "curl -sSf http://127.0.0.1:8080/replica").into_result()?);
        if replicas.len() == 2 { Ok(()) } else { Err(format!("{replicas:?}")) }
    });
    let browser = Browser::start();
    let load = || {
        browser.load(&format!("http://{}:8080/", lab.address("m1")));
        let page = browser.run(READ_PAGE, &[]);
        println!("{page}");
        (page[0].to_string(), page[1].as_u64())
    };

    lab.drover("m1", "service update --detach --no-resolve-image --env-add HASH=new web").success();

    let mut versions = BTreeSet::new();
    eventually("both versions have served a page", || {
        let (version, loaded) = load();
        assert_eq!(loaded, Some(ASSETS), "{version}");
        versions.insert(version);
        if versions.len() == 2 { Ok(()) } else { Err(format!("{versions:?}")) }
    });

    lab.drover("m1", "service update --detach --no-resolve-image --update-delay 0s web").success();

    eventually("the update is complete", || {
        let started_at = Instant::now();
        let (version, loaded) = load();
        assert!(loaded == Some(ASSETS) || started_at.elapsed() >= GRACE_PERIOD, "{version}: {loaded:?}");
        lab.sh("m1", "drover service inspect web | grep 'update completed'").into_result()
    });
}
