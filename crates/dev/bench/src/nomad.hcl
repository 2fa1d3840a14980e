log_level                   = "ERROR"
bind_addr                   = "127.0.0.1"
disable_update_check        = true
disable_anonymous_signature = true

advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}

server {
  enabled          = true
  bootstrap_expect = 1
}

client {
  enabled           = true
  servers           = ["127.0.0.1"]
  network_interface = "host0"

  # Each task must reserve resources, which should not limit the number of replicas.
  cpu_total_compute = 1000000
  memory_total_mb   = 1000000

  # Allocations of earlier rounds are not collected during a measurement.
  gc_max_allocs           = 100000
  gc_disk_usage_threshold = 100

  options {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "docker"
  }
}

consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}

# By default, the statistics of each container are read every second.
telemetry {
  collection_interval           = "60s"
  in_memory_collection_interval = "60s"
}

plugin "docker" {
  config {
    endpoint               = "unix://DOCKER_SOCKET"
    disable_log_collection = true

    gc {
      image = false
    }
  }
}
