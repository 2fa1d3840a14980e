//! All `drover.*` labels, in the order of `docs/reference/labels.md`.

use format_version::FormatVersion;

use crate::{Change, Label, Object, Type};

catalogue! {
    DEPENDS_ON = Label {
        name: "drover.depends_on",
        object: Object::Service,
        value: Type::Text("`SERVICE[:CONDITION]` separated by commas"),
        since: FormatVersion::V1,
        change: Change::Immediate,
        flag: None,
        compose_key: Some("depends_on"),
        example: "db:service_healthy,cache",
        summary: "services that have to be started, healthy (`service_healthy`) or completed \
                  (`service_completed_successfully`) before the first start and, if they have changed, before an update",
    };
    DRAIN_TIMEOUT = Label {
        name: "drover.drain.timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V1,
        change: Change::UpdatesTasks,
        flag: None,
        compose_key: None,
        example: "30s",
        summary: "how long a stopping task may finish open connections and requests; 10 s by default",
    };
    DRAIN_IDLE_TIMEOUT = Label {
        name: "drover.drain.idle_timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V5,
        change: Change::UpdatesTasks,
        flag: None,
        compose_key: None,
        example: "5s",
        summary: "the time without data after which a TCP connection does not [delay the stop](../deploy/scaling.md#draining) of \
                  the only replica; 200 ms by default",
    };
    FENCING_TIMEOUT = Label {
        name: "drover.fencing.timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V4,
        change: Change::ReplacesTasks,
        flag: Some("--fencing-timeout"),
        compose_key: None,
        example: "30s",
        summary: "[at most one](../deploy/storage.md#fencing) task per replica, also when nodes are cut off",
    };
    VOLUMES = Label {
        name: "drover.volumes",
        object: Object::Service,
        value: Type::Choice(&["per-node"]),
        since: FormatVersion::V2,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "per-node",
        summary: "replicas are not [bound](../deploy/storage.md#bindings) to their volumes, and run on any node",
    };
    HOST_DIRECTORIES = Label {
        name: "drover.host_directories",
        object: Object::Service,
        value: Type::Text("absolute paths separated by commas, with `%2C` for a comma and `%25` for `%`"),
        since: FormatVersion::V5,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "/srv/shop/data",
        summary: "directories of bind mounts that [bind](../deploy/storage.md#host-directories) replicas to their node",
    };
    VIRTUAL_IPS = Label {
        name: "drover.virtual_ips",
        object: Object::Service,
        value: Type::Text("NETWORK=ADDRESS separated by commas"),
        since: FormatVersion::V7,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "mail_default=172.22.1.254",
        summary: "[fixed virtual IPs](../traffic/networks.md#fixed-addresses); `ipv4_address` in a compose file",
    };
    PROJECT_PATHS = Label {
        name: "drover.project_paths",
        object: Object::Service,
        value: Type::Text("TARGET=SOURCE separated by commas, in which `,`, `=` and `%` are percent-encoded"),
        since: FormatVersion::V5,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "/var/lib/db=./data",
        summary: "set by `stack deploy`: the [relative sources](compose.md#files-of-the-project) of mounts",
    };
    BACKUP_ENABLED = backup_option!("enabled", V5, Type::Boolean, "false",
        "`false` excludes its volumes from backups. `drover.backups.VOLUME.OPTION` sets any of these options for one volume");
    BACKUP_SCHEDULE = backup_option!("schedule", V5, Type::Text("a cron expression"), "@hourly",
        "when its volumes are saved, in UTC; by default, as the target says");
    BACKUP_KEEP = backup_option!("keep", V5, Type::Text("counts, alone or with h, d, w, m or y"), "3 14d 6m",
        "how many of the newest backups are kept, and for how many hours, days, weeks, months and years one is");
    BACKUP_MAX_PAUSE = backup_option!("max_pause", V5, Type::Duration, "10s",
        "the longest freeze for a backup, up to 5m; 5s by default");
    BACKUP_MODE = backup_option!("mode", V5, Type::Choice(&["freeze", "live"]), "live",
        "`live` reads the files without a freeze, and suits only those that do not change");
    BACKUP_COMMAND = backup_option!("command", V5, Type::Credential("a shell command"), "pg_dumpall",
        "runs in a task; its output is saved instead of the files of the volume");
    BACKUP_RESTORE_COMMAND = backup_option!("restore_command", V5, Type::Credential("a shell command"), "psql",
        "runs in a task, with that output as its input");
    STANDBY = Label {
        name: "drover.standby",
        object: Object::Service,
        value: Type::Boolean,
        since: FormatVersion::V7,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "true",
        summary: "whether its volumes have a standby on another node; by default, as `drover.standbys` says",
    };
    ANONYMOUS_VOLUMES = Label {
        name: "drover.anonymous_volumes",
        object: Object::Service,
        value: Type::Choice(&["slot", "disposable"]),
        since: FormatVersion::V5,
        change: Change::ReplacesTasks,
        flag: Some("--anonymous-volumes"),
        compose_key: Some("deploy.anonymous_volumes"),
        example: "slot",
        summary: "[anonymous volumes](../deploy/storage.md#anonymous-volumes) stay with their slot, or are deleted with their task",
    };
    AUTOSCALE = deploy_setting!("drover.autoscale", "--autoscale", V4,
        "autoscale", Type::Text("MIN..MAX, such as 2..20"), "2..20",
        "the bounds for [autoscaling](../deploy/scaling.md#autoscaling)");
    AUTOSCALE_TARGET = deploy_setting!("drover.autoscale.target", "--autoscale-target", V4,
        "autoscale_target", Type::Text("requests=N, connections=N, cpu=CPUS, cpu=N%, memory=SIZE or memory=N%, separated by commas"), "cpu=0.5",
        "the load per replica that autoscaling aims at");
    AUTOSCALE_DOWN_DELAY = deploy_setting!("drover.autoscale.down_delay", "--autoscale-down-delay", V4,
        "autoscale_down_delay", Type::Duration, "1m",
        "how long the load has to be low before replicas are removed; 5 min by default");
    AUTOSCALE_WARM_UP = Label {
        name: "drover.autoscale.warm_up",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V5,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "30s",
        summary: "how long the CPU and memory of a replica do not count after it has begun to listen; 5 s by default",
    };
    MAX_CONCURRENCY = deploy_setting!("drover.max_concurrency", "--max-concurrency", V4,
        "max_concurrency", Type::Text("a number of requests, or 0 for no limit"), "4",
        "the requests that each node sends to a replica at a time; further ones [wait](../deploy/scaling.md#overload)");
    QUEUE_LENGTH = deploy_setting!("drover.queue.length", "--queue-length", V4,
        "queue_length", Type::Text("0 to 65535"), "100",
        "the requests that may wait on each node; 2048 by default");
    QUEUE_TIMEOUT = deploy_setting!("drover.queue.timeout", "--queue-timeout", V4,
        "queue_timeout", Type::Duration, "10s",
        "how long a request may wait, at most 1 h; 30 s by default");
    RETRIES = deploy_setting!("drover.retries", "--retries", V4,
        "retries", Type::Choice(&["0", "1"]), "0",
        "how often a request is [repeated](../deploy/scaling.md#retries) after a replica has received it; 1 by default");
    OUTLIER_ERRORS = deploy_setting!("drover.outlier.errors", "--outlier-errors", V4,
        "outlier_errors", Type::Text("a number of errors, or 0 for no ejection"), "10",
        "the consecutive errors after which a replica is [ejected](../deploy/scaling.md#failing-replicas); 5 by default");
    BALANCE_REQUESTS = deploy_setting!("drover.balance_requests", "--balance-requests", V4,
        "balance_requests", Type::Text("at most 16 ports of the containers, separated by commas"), "8080",
        "balances each HTTP or gRPC request to these ports of the [virtual IP](../deploy/scaling.md#between-services)");
    REBALANCE = deploy_setting!("drover.rebalance", "--rebalance", V4,
        "rebalance", Type::Boolean, "true",
        "[moves](../deploy/scaling.md#rebalancing) surplus tasks when a node joins or returns");
    UPDATE_CHECK_REQUESTS = deploy_setting!("drover.update.check_requests", "--update-check-requests", V5,
        "update_config.check_requests", Type::Boolean, "true",
        "fails an update whose version [answers worse](../deploy/request-checks.md); on by default");
    UPDATE_PROBES = deploy_setting!("drover.update.probes", "--update-probes", V5,
        "update_config.probes", Type::Text("at most 8 paths that start with /, separated by commas"), "/,/api/items",
        "paths that a proxy [requests](../deploy/request-checks.md#probes) from both versions during an update");
    ACCEPT_RISKS = Label {
        name: "drover.accept_risks",
        object: Object::Service,
        value: Type::Text("comma-separated names of risks, or none"),
        since: FormatVersion::V5,
        change: Change::UpdatesTasks,
        flag: Some("--accept-risk"),
        compose_key: Some("deploy.accept_risks"),
        example: "two-writers",
        summary: "the accepted [risks](../deploy/risks.md)",
    };
    SILENCE = Label {
        name: "drover.silence",
        object: Object::Service,
        value: Type::Text("at most 32 problems as `KIND` or `KIND/KEY`, optionally with `:critical`, separated by commas"),
        since: FormatVersion::V5,
        change: Change::Immediate,
        flag: None,
        compose_key: Some("deploy.silence"),
        example: "name-unresolved",
        summary: "[silences](problems.md#silences) these problems of the service and its routes",
    };
    PORT_HOST_IP = Label {
        name: "drover.port.PORT.host_ip",
        object: Object::Service,
        value: Type::Text("`ADDRESS` or `ADDRESS:PUBLISHED/PROTOCOL` separated by commas"),
        since: FormatVersion::V4,
        change: Change::ReplacesTasks,
        flag: Some("--publish"),
        compose_key: Some("ports.host_ip"),
        example: "127.0.0.1",
        summary: "the [addresses of the nodes](../traffic/networks.md#host-addresses) on which the port is open",
    };
    SCHEDULE = deploy_setting!("drover.schedule", "--schedule", V4,
        "schedule", Type::Text("a cron expression"), "@daily",
        "the times at which a [job](../deploy/scheduled-jobs.md) runs");
    SCHEDULE_TIMEZONE = deploy_setting!("drover.schedule.timezone", "--schedule-timezone", V4,
        "schedule_timezone", Type::Text("an IANA time zone"), "Europe/Berlin",
        "the time zone of the schedule; UTC by default");
    SCHEDULE_OVERLAP = deploy_setting!("drover.schedule.overlap", "--schedule-overlap", V4,
        "schedule_overlap", Type::Choice(&["skip", "queue", "replace"]), "queue",
        "the policy for a run that is due [during another one](../deploy/scheduled-jobs.md#overlaps); `skip` by default");
    SCHEDULE_DEADLINE = deploy_setting!("drover.schedule.deadline", "--schedule-deadline", V4,
        "schedule_deadline", Type::Duration, "30m",
        "how [late](../deploy/scheduled-jobs.md#late-starts) a run may start; no limit by default");
    SCHEDULE_TIMEOUT = deploy_setting!("drover.schedule.timeout", "--schedule-timeout", V4,
        "schedule_timeout", Type::Duration, "1h",
        "how long a run may take; no limit by default");
    SCHEDULE_PAUSED = deploy_setting!("drover.schedule.paused", "--schedule-paused", V4,
        "schedule_paused", Type::Boolean, "true",
        "the job runs only with `service run`");
    SCHEDULE_MANUAL = Label {
        name: "drover.schedule.manual",
        object: Object::Service,
        value: Type::Boolean,
        since: FormatVersion::V7,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "false",
        summary: "`false` refuses `service run`, so that the job runs only when it is due",
    };
    SCHEDULE_MISSED_FIRES = Label {
        name: "drover.schedule.missed_fires",
        object: Object::Service,
        value: Type::Choice(&["one", "skip"]),
        since: FormatVersion::V7,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "skip",
        summary: "how many runs are [made up](../deploy/scheduled-jobs.md#late-starts) after the cluster had no leader",
    };
    SCHEDULE_SOURCE = Label {
        name: "drover.schedule.source",
        object: Object::Service,
        value: Type::Choice(&["swarm-cronjob"]),
        since: FormatVersion::V4,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "swarm-cronjob",
        summary: "added by managers to a job whose schedule is in the labels of [swarm-cronjob](../deploy/scheduled-jobs.md#swarm-cronjob)",
    };
    PORT_APP_PROTOCOL = Label {
        name: "drover.port.PORT.app_protocol",
        object: Object::Service,
        value: Type::Choice(&["http", "tcp"]),
        since: FormatVersion::V1,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: Some("ports.app_protocol"),
        example: "http",
        summary: "balances HTTP requests individually",
    };
    PORT_PROXY_PROTOCOL = Label {
        name: "drover.port.PORT.proxy_protocol",
        object: Object::Service,
        value: Type::Choice(&["v1", "v2"]),
        since: FormatVersion::V1,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: None,
        example: "v1",
        summary: "sends a PROXY protocol header to replicas",
    };
    PORT_CLIENT_ADDRESS = Label {
        name: "drover.port.PORT.client_address",
        object: Object::Service,
        value: Type::Choice(&["preserve", "hide"]),
        since: FormatVersion::V3,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: None,
        example: "hide",
        summary: "whether replicas see [the address of the client](../traffic/networks.md#client-addresses)",
    };
    PORT_CONNECT_TIMEOUT = Label {
        name: "drover.port.PORT.connect_timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V2,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: None,
        example: "10s",
        summary: "[timeout](../traffic/networks.md#timeouts) for a replica to accept a connection",
    };
    PORT_HEADER_TIMEOUT = Label {
        name: "drover.port.PORT.header_timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V2,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: None,
        example: "1m",
        summary: "[timeout](../traffic/networks.md#timeouts) for the header of an HTTP request",
    };
    PORT_IDLE_TIMEOUT = Label {
        name: "drover.port.PORT.idle_timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V2,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: None,
        example: "10m",
        summary: "[timeout](../traffic/networks.md#timeouts) of idle HTTP connections and UDP flows",
    };
    PORT_STREAM_IDLE_TIMEOUT = Label {
        name: "drover.port.PORT.stream_idle_timeout",
        object: Object::Service,
        value: Type::Duration,
        since: FormatVersion::V2,
        change: Change::Immediate,
        flag: Some("--publish"),
        compose_key: None,
        example: "5m",
        summary: "[timeout](../traffic/networks.md#timeouts) of idle HTTP requests",
    };
    ROUTE = Label {
        name: "drover.route",
        object: Object::Service,
        value: Type::Text("URLs separated by spaces or commas"),
        since: FormatVersion::V3,
        change: Change::Immediate,
        flag: Some("--route"),
        compose_key: Some("routes.url"),
        example: "https://shop.example.com/api",
        summary: "[routes](../traffic/routes.md) on ports 80 and 443",
    };
    ROUTE_PORT = Label {
        flag: Some("--route-port"),
        ..route_option!("port", V3, Type::Text("a port"), "8080", "the port of the containers")
    };
    ROUTE_WEIGHT = route_option!("weight", V3, Type::Text("0 to 65535"), "10",
        "the share of requests, among services with the same URL");
    ROUTE_CERTIFICATE = route_option!("certificate", V3, Type::Text("comma-separated names"),
        "shop.crt,shop.key", "the secrets with the certificate chain and its key");
    ROUTE_REDIRECT = route_option!("redirect", V3, Type::Text("a URL"), "https://www.example.com",
        "redirects requests to this URL");
    ROUTE_STRIP_PREFIX = route_option!("strip_prefix", V3, Type::Boolean, "true",
        "removes the path of the route from requests");
    ROUTE_BASIC_AUTH = route_option!("basic_auth", V3, Type::Credential("lines of `htpasswd` separated by commas"),
        "user:{SHA}EfatjsUqKYSrqv18O1FlA3hcIHI=", "asks for a password");
    ROUTE_RATE_LIMIT = route_option!("rate_limit", V3, Type::Text("a number per `s`, `m` or `h`"), "100/s",
        "the requests per client and node");
    ROUTE_BODY_LIMIT = route_option!("body_limit", V3, Type::Size, "10MB",
        "the maximum size of a request body");
    ROUTE_STICKY = route_option!("sticky", V3, Type::Text("true, false, or the name of a cookie"), "true",
        "keeps a client with its replica");
    ROUTE_COMPRESS = route_option!("compress", V3, Type::Boolean, "true",
        "compresses responses with gzip");
    ROUTE_HSTS = route_option!("hsts", V3, Type::BooleanOrDuration, "true",
        "sends `Strict-Transport-Security`");
    ROUTE_USE = route_option!("use", V4, Type::Text("comma-separated names"), "sso",
        "the option sets that apply too");
    ROUTE_ALLOW = route_option!("allow", V4, Type::Text("addresses or ranges separated by commas"), "192.0.2.0/24",
        "refuses all other clients");
    ROUTE_DENY = route_option!("deny", V4, Type::Text("addresses or ranges separated by commas"), "192.0.2.7",
        "refuses these clients");
    ROUTE_FORWARD_AUTH = route_option!("forward_auth", V4, Type::Text("a URL"), "http://auth:9091/verify",
        "asks this server whether to admit each request");
    ROUTE_FORWARD_AUTH_HEADERS = route_option!("forward_auth_headers", V4, Type::Text("comma-separated names"),
        "Remote-User", "the headers that replicas get from that server");
    ROUTE_FORWARD_AUTH_COOKIES = route_option!("forward_auth_cookies", V4, Type::Text("comma-separated names"),
        "session", "the cookies that admitted clients get from that server");
    ROUTE_REQUEST_HEADERS = route_option!("request_headers", V4, Type::Credential("lines of `NAME: VALUE`"),
        "X-Tenant: shop", "sets or removes headers of requests");
    ROUTE_RESPONSE_HEADERS = route_option!("response_headers", V4, Type::Text("lines of `NAME: VALUE`"),
        "X-Frame-Options: DENY", "sets or removes headers of responses");
    ROUTE_REDIRECT_REGEX = route_option!("redirect_regex", V4, Type::Text("lines of `PATTERN URL [permanent]`"),
        "/old/ /new/", "redirects URLs that match a regular expression");
    ROUTE_REWRITE = route_option!("rewrite", V4, Type::Text("lines of `PATTERN PATH`"), "^/v1/ /api/",
        "changes paths that match a regular expression");
    ROUTE_RESPONSE_TIMEOUT = route_option!("response_timeout", V4, Type::Duration, "30s",
        "the time that a replica has to begin its response");
    ROUTE_STREAM_IDLE_TIMEOUT = route_option!("stream_idle_timeout", V4, Type::Duration, "5m",
        "the time that a request may be without a byte in either direction");
    ROUTE_DOT_SEGMENTS = route_option!("dot_segments", V4, Type::Boolean, "true",
        "forwards paths with `.` and `..` segments");
    ROUTE_ACCESS_LOG = route_option!("access_log", V4, Type::Boolean, "true",
        "logs each request");
    PRIVILEGED = Label {
        name: "drover.privileged",
        object: Object::Container,
        value: Type::Boolean,
        since: FormatVersion::V1,
        change: Change::ReplacesTasks,
        flag: Some("--privileged"),
        compose_key: Some("privileged"),
        example: "true",
        summary: "all privileges of the node",
    };
    DEVICES = Label {
        name: "drover.devices",
        object: Object::Container,
        value: Type::Text("`DEVICE[:INSIDE][:rwm]` separated by commas"),
        since: FormatVersion::V1,
        change: Change::ReplacesTasks,
        flag: Some("--device"),
        compose_key: Some("devices"),
        example: "/dev/kvm:/dev/kvm:rw",
        summary: "devices of the node, also [CDI devices](containers.md#gpus-and-other-devices) such as \
                  `nvidia.com/gpu=all`",
    };
    UMASK = Label {
        name: "drover.umask",
        object: Object::Container,
        value: Type::Text("an octal number up to 0777"),
        since: FormatVersion::V7,
        change: Change::ReplacesTasks,
        flag: None,
        compose_key: Some("umask"),
        example: "0027",
        summary: "the umask of the processes; 0022 by default",
    };
    CLUSTER_NAME = cluster_setting!("drover.name", "--name", V5,
        Type::Text("up to 63 letters, digits, dots, hyphens and underscores"), "production",
        "the name of the cluster, for people who work with several");
    ACME_DIRECTORY = cluster_setting!("drover.acme.directory", "--acme-directory", V3,
        Type::Text("an https:// URL, letsencrypt, letsencrypt-staging or none"), "letsencrypt-staging",
        "the server for [automatic certificates](../traffic/certificates.md#automatic-certificates)");
    ACME_EMAIL = cluster_setting!("drover.acme.email", "--acme-email", V3,
        Type::Text("one email address"), "admin@example.com",
        "the contact address of the account");
    ACME_CA = cluster_setting!("drover.acme.ca", "--acme-ca", V3,
        Type::Text("certificates in PEM format, without a key"), "-----BEGIN CERTIFICATE-----…",
        "further certificates that are trusted for the ACME server");
    ACME_CHALLENGE = cluster_setting!("drover.acme.challenge", "--acme-challenge", V3,
        Type::Choice(&["http-01", "tls-alpn-01"]), "http-01",
        "the only challenge for hosts without a DNS provider");
    ACME_DNS = cluster_setting!("drover.acme.dns", "--acme-dns", V4,
        Type::List("`DOMAIN=SECRET` or `*.DOMAIN=SECRET` separated by commas, each domain once"), "*.example.com=dns",
        "the [DNS providers](../traffic/certificates.md#dns-01-and-wildcards) of domains, and their wildcard certificates");
    ACME_EAB = cluster_setting!("drover.acme.eab", "--acme-eab", V4,
        Type::Text("the name of a secret"), "eab",
        "the key for [external account binding](../traffic/certificates.md#other-authorities)");
    ACME_PROFILE = cluster_setting!("drover.acme.profile", "--acme-profile", V4,
        Type::Text("the name of a profile"), "shortlived",
        "the profile of the ACME server for new orders");
    TRAEFIK_LABELS = cluster_setting!("drover.traefik_labels", "--traefik-labels", V3,
        Type::Boolean, "true",
        "serves the [routes](../traffic/routes.md) in Traefik's labels");
    TRAEFIK_STRICT = cluster_setting!("drover.traefik_strict", "--traefik-strict", V4,
        Type::Boolean, "true",
        "none; it is a [step of the upgrade](../swarm/traefik.md#upgrading-from-version-01) from version 0.1");
    TRUSTED_PROXIES = cluster_setting!("drover.trusted_proxies", "--trusted-proxies", V4,
        Type::List("up to 1000 addresses or ranges separated by commas, such as 10.0.0.0/24"), "10.0.0.0/24",
        "the [load balancers](../traffic/load-balancers.md) that may name the client of a request");
    TRUSTED_PROXY_HEADER = cluster_setting!("drover.trusted_proxy_header", "--trusted-proxy-header", V4,
        Type::Choice(&["x-forwarded-for", "forwarded"]), "forwarded",
        "the header in which they do so");
    PROXY_SUBNET = cluster_setting!("drover.proxy_subnet", "--proxy-subnet", V5,
        Type::Text("a private subnet (RFC 1918) with a prefix length from 16 to 24, or 198.18.0.0/16"), "10.254.0.0/16",
        "the [addresses of the proxies](../traffic/networks.md#proxy-subnet), as replicas see them");
    HEALTH_PORT = cluster_setting!("drover.health_port", "--health-port", V5,
        Type::Port, "8099",
        "the TCP port on which each node answers [health checks](../traffic/load-balancers.md#health-checks)");
    OPTION_SET = Label {
        name: "drover.options.NAME.OPTION",
        object: Object::Cluster,
        value: Type::Text("as for routes"),
        since: FormatVersion::V4,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "true",
        summary: "an option of an [option set](../traffic/route-options.md#option-sets)",
    };
    CRONJOB_LABELS = cluster_setting!("drover.cronjob_labels", "--cronjob-labels", V4,
        Type::Boolean, "true",
        "schedules the services with the labels of [swarm-cronjob](../deploy/scheduled-jobs.md#swarm-cronjob)");
    WEBHOOK_URL = cluster_setting!("drover.webhook.url", "--webhook-url", V4,
        Type::Credential("an http:// or https:// URL"), "https://chat.example.com/hooks/TOKEN",
        "receives [notifications](problems.md#notifications) of problems");
    WEBHOOK_FORMAT = cluster_setting!("drover.webhook.format", "--webhook-format", V5,
        Type::Choice(&["json", "slack", "discord", "ntfy", "alertmanager"]), "slack",
        "the format of notifications; `json` by default");
    WEBHOOK_SEVERITY = cluster_setting!("drover.webhook.severity", "--webhook-severity", V5,
        Type::Choice(&["warning", "critical"]), "critical",
        "the lowest severity that is notified; `warning` by default");
    SILENCES = Label {
        name: "drover.silenced_problems",
        object: Object::Cluster,
        value: Type::List("at most 100 entries `END ID COMMENT` separated by commas"),
        since: FormatVersion::V5,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "2030-01-01T00:00:00Z backup-failing/cluster",
        summary: "the [silences](problems.md#silences) that `drover why silence` stores",
    };
    RELEASE_FAILURE_ACTION = cluster_setting!("drover.release.failure_action", "--release-failure-action", V5,
        Type::Choice(&["pause", "rollback"]), "rollback",
        "what happens to a stack whose [release](../deploy/releases.md) fails");
    STANDBYS = cluster_setting!("drover.standbys", "--standbys", V7,
        Type::Boolean, "true",
        "keeps a standby of bound volumes on another node");
    STANDBY_TAKEOVER_AFTER = cluster_setting!("drover.standbys.takeover_after", "--standby-takeover-after", V7,
        Type::Duration, "5m",
        "how long a node is down before standbys take over; needs `drover.standbys.takeover_max_age`");
    STANDBY_TAKEOVER_MAX_AGE = cluster_setting!("drover.standbys.takeover_max_age", "--standby-takeover-max-age", V7,
        Type::Duration, "1m",
        "the greatest age of the data with which they do so; needs `drover.standbys.takeover_after`");
    DATA_PATH_ENCRYPTION = cluster_setting!("drover.data_path.encryption", "--data-path-encryption", V4,
        Type::Boolean, "true",
        "[encrypts](../operate/encryption.md) the traffic between nodes");
    DATA_PATH_ENCRYPTION_PORT = cluster_setting!("drover.data_path.encryption_port", "--data-path-encryption-port", V4,
        Type::Port, "4790",
        "the UDP port of the tunnel, by default the data path port + 1; an update without the label keeps it");
    VERSION_OF = set_by_drover!("drover.stack.version-of", Secret, V1,
        Type::Text("a name"), "shop_key",
        "on a secret or config of a stack: the name of its first version");
    VOLUME_ACCESS = Label {
        name: "drover.access",
        object: Object::Volume,
        value: Type::Choice(&["shared", "exclusive"]),
        since: FormatVersion::V6,
        change: Change::ReplacesTasks,
        flag: None,
        compose_key: None,
        example: "exclusive",
        summary: "declares the volume [shared or exclusive](../deploy/storage.md#shared-and-exclusive-volumes)",
    };
    PROJECT_SOURCE = set_by_drover!("drover.project.source", Volume, V5,
        Type::Text("the name of a project archive, or `empty`"), "empty",
        "on a [project volume](../deploy/storage.md#project-volumes): the archive with its files");
    IMAGE_SOURCE = set_by_drover!("drover.image.source", Volume, V7,
        Type::Text("`build`, or the image that was last delivered"), "build",
        "on a volume that [follows a built image](../deploy/storage.md#files-of-built-images)");
    IMPORT_ID = set_by_drover!("drover.import.id", Imported, V4,
        Type::Text("an id"), "ID",
        "on an imported object: its id in Docker Swarm");
    IMPORT_STATE = set_by_drover!("drover.import.state", Imported, V4,
        Type::Text("JSON"), "{}",
        "on an object of either cluster: what `swarm import` needs to continue or revert a switch");
    NODE = set_by_drover!("drover.node", ListItem, V2,
        Type::Text("a name"), "w1",
        "on an object in a list of the whole cluster: its node");
    BUILDER = Label {
        name: "drover.builder",
        object: Object::Node,
        value: Type::Choice(&["true"]),
        since: FormatVersion::V5,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "true",
        summary: "the node [runs the builds](../deploy/builds.md#builder-nodes) of stacks",
    };
    PUBLIC_ADDRESSES = Label {
        name: "drover.public_addresses",
        object: Object::Node,
        value: Type::List("IP addresses separated by commas, or `none`"),
        since: FormatVersion::V6,
        change: Change::Immediate,
        flag: None,
        compose_key: None,
        example: "203.0.113.1,2001:db8::1",
        summary: "the [addresses at which visitors reach the node](../traffic/dns-records.md#public-addresses)",
    };
}
