paths:
  /containers/{id}/stats:
    get:
      operationId: streamStats
      summary: Read the resource usage of a container
      parameters:
        - {name: stream, in: query, schema: {type: boolean}, description: Sends a sample every second; the default.}
        - name: one-shot
          in: query
          schema: {type: boolean}
          description: Without `stream`, responds at once, without a previous sample.
      responses:
        '200':
          description: Samples, one per line.
          content: {application/json: {schema: {$ref: '#/components/schemas/Stats'}}}

  /containers/{id}/top:
    get:
      operationId: listProcesses
      summary: List the processes of a container
      parameters:
        - {name: ps_args, in: query, schema: {type: string}, description: Arguments of `ps`.}
      responses:
        '200': {description: The processes., content: {application/json: {schema: {$ref: '#/components/schemas/Top'}}}}

components:
  schemas:
    Stats:
      type: object
      description: >-
        The resource usage of a container, from cgroups of version 1 or 2. Version 2 has no `max_usage`, `failcnt` and
        `percpu_usage`.
      required: [read, preread, pids_stats, blkio_stats, num_procs, storage_stats, cpu_stats, precpu_stats,
        memory_stats]
      properties:
        name: {type: string, description: The name with a leading slash.}
        id: {type: string}
        os_type: {type: string, description: 'The operating system, since API 1.52.'}
        read: {type: string, format: date-time, description: The time of this sample.}
        preread: {type: string, format: date-time, description: 'The time of the previous sample, `precpu_stats`.'}
        pids_stats: {$ref: '#/components/schemas/PidsStats'}
        blkio_stats: {$ref: '#/components/schemas/BlkioStats'}
        num_procs: {type: integer, description: Only for Windows.}
        storage_stats: {$ref: '#/components/schemas/StorageStats', description: Only for Windows.}
        cpu_stats: {$ref: '#/components/schemas/CpuStats'}
        precpu_stats:
          $ref: '#/components/schemas/CpuStats'
          description: The CPU usage in the previous sample, for computing percentages.
        memory_stats: {$ref: '#/components/schemas/MemoryStats'}
        networks:
          type: object
          additionalProperties: {$ref: '#/components/schemas/NetworkStats'}
          description: The traffic by network interface.

    PidsStats:
      type: object
      description: The number of processes and threads.
      properties:
        current: {type: integer}
        limit: {type: integer}

    BlkioStats:
      type: object
      description: Block I/O statistics. Version 2 of cgroups has at most the first two lists.
      required: [io_service_bytes_recursive, io_serviced_recursive, io_queue_recursive, io_service_time_recursive,
        io_wait_time_recursive, io_merged_recursive, io_time_recursive, sectors_recursive]
      properties:
        io_service_bytes_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Transferred bytes.
        io_serviced_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Completed operations.
        io_queue_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Queued operations.
        io_service_time_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Nanoseconds between dispatch and completion.
        io_wait_time_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Nanoseconds in the scheduler's queues.
        io_merged_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Merged operations.
        io_time_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Milliseconds of device time.
        sectors_recursive:
          type: [array, 'null']
          items: {$ref: '#/components/schemas/BlkioEntry'}
          description: Transferred sectors.

    BlkioEntry:
      type: object
      description: A block I/O counter of one device.
      required: [major, minor, op, value]
      properties:
        major: {type: integer, description: The major device number.}
        minor: {type: integer, description: The minor device number.}
        op: {type: string, description: 'The operation, such as `read` or `write`, in any case.'}
        value: {type: integer}

    StorageStats:
      type: object
      description: Only for Windows.
      properties: {}

    CpuStats:
      type: object
      description: CPU statistics.
      required: [cpu_usage, throttling_data]
      properties:
        cpu_usage: {$ref: '#/components/schemas/CpuUsage', description: The CPU time of the container.}
        system_cpu_usage: {type: integer, description: The total CPU time of the host in nanoseconds.}
        online_cpus: {type: integer, description: The number of online CPUs.}
        throttling_data: {$ref: '#/components/schemas/ThrottlingData'}

    CpuUsage:
      type: object
      description: CPU time in nanoseconds.
      required: [total_usage, usage_in_kernelmode, usage_in_usermode]
      properties:
        total_usage: {type: integer}
        percpu_usage: {type: array, items: {type: integer}, description: By CPU; only with cgroups of version 1.}
        usage_in_kernelmode: {type: integer}
        usage_in_usermode: {type: integer}

    ThrottlingData:
      type: object
      description: Throttling by the CFS quota.
      required: [periods, throttled_periods, throttled_time]
      properties:
        periods: {type: integer, description: The number of elapsed periods.}
        throttled_periods: {type: integer, description: The number of periods in which the container was throttled.}
        throttled_time: {type: integer, description: The total throttled time in nanoseconds.}

    MemoryStats:
      type: object
      description: Memory statistics.
      properties:
        usage: {type: integer, description: 'The current usage in bytes, including the page cache.'}
        max_usage: {type: integer, description: The maximum usage in bytes; only with cgroups of version 1.}
        stats:
          type: object
          additionalProperties: {type: integer}
          description: >-
            The counters of `memory.stat`. Clients subtract `total_inactive_file` (version 1) or `inactive_file`
            (version 2) from the usage.
        failcnt: {type: integer, description: How often the limit was reached; only with cgroups of version 1.}
        limit: {type: integer, description: "The limit in bytes: the container's, or the total memory of the host."}

    NetworkStats:
      type: object
      description: The traffic of a network interface.
      required: [rx_bytes, rx_packets, rx_errors, rx_dropped, tx_bytes, tx_packets, tx_errors, tx_dropped]
      properties:
        rx_bytes: {type: integer}
        rx_packets: {type: integer}
        rx_errors: {type: integer}
        rx_dropped: {type: integer}
        tx_bytes: {type: integer}
        tx_packets: {type: integer}
        tx_errors: {type: integer}
        tx_dropped: {type: integer}

    Top:
      type: object
      description: The processes of a container, as listed by `ps` on the host.
      required: [Processes, Titles]
      properties:
        Processes: {type: array, items: {type: array, items: {type: string}}, description: The fields of each process.}
        Titles: {type: array, items: {type: string}, description: The column headings.}
