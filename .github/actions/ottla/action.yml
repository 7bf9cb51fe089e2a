name: Ottla
description: Puts `ottla` on the PATH, and can start a Kafka-compatible broker or cluster for the rest of the job.

inputs:
  version:
    description: >-
      The release to download, such as v1.2.3. By default it is the ref after the @ of `uses`.
      If that ref is no release, the action builds its own checkout, and caches the binary.
    default: ""
  start:
    description: With `true`, a broker serves for the rest of the job, and KAFKA_BOOTSTRAP_SERVERS has its address.
    default: "false"
  strict:
    description: >-
      With `true`, groups wait as long as on Kafka, which finds more bugs and makes tests slower. `true` and `false` set
      OTTLA_STRICT, so they also apply to the brokers that later steps start.
    default: ""
  nodes:
    description: How many nodes to start. With more than one, later steps can run `ottla cluster kill 2`.
    default: "1"
  port:
    description: The port of the first node. By default free ports are taken.
    default: ""
  overrides:
    description: Settings of the broker, one `key=value` on each line. The job's KAFKA_* variables set none.
    default: ""
  schema-registry:
    description: The port of a schema registry, or 0 for a free one. SCHEMA_REGISTRY_URL then has its URL.
    default: ""
  topics:
    description: Topics to create, one `NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]` on each line.
    default: ""
  seed:
    description: The path of a file with topics, schemas and records.
    default: ""
  chaos:
    description: >-
      With `true` or a seed, the broker injects faults. OTTLA_CHAOS then has the seed, and
      `$OTTLA_ADMIN_URL/control/chaos` has the report.
    default: ""
  chaos-only:
    description: The kinds of fault to inject, separated by commas. It implies `chaos`, unless that is `false`.
    default: ""

outputs:
  bootstrap-servers:
    description: The value of KAFKA_BOOTSTRAP_SERVERS, if a broker was started.
    value: ${{ steps.start.outputs.bootstrap-servers }}
  log:
    description: The path of the broker's log, if a broker was started.
    value: ${{ steps.start.outputs.log }}

runs:
  using: composite
  steps:
    - id: choose
      shell: bash
      run: '"$GITHUB_ACTION_PATH/action.sh" choose'
      env:
        INPUT_VERSION: ${{ inputs.version }}
    - id: cache
      if: steps.choose.outputs.release == ''
      uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        path: ${{ steps.choose.outputs.folder }}
        key: ${{ steps.choose.outputs.key }}
    - shell: bash
      run: '"$GITHUB_ACTION_PATH/action.sh" install'
      env:
        RELEASE: ${{ steps.choose.outputs.release }}
        FOLDER: ${{ steps.choose.outputs.folder }}
    # The binary is saved now and not at the job's end, so that a job whose tests fail keeps it too.
    - if: steps.choose.outputs.release == '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        path: ${{ steps.choose.outputs.folder }}
        key: ${{ steps.choose.outputs.key }}
    - id: start
      shell: bash
      run: '"$GITHUB_ACTION_PATH/action.sh" start'
      env:
        FOLDER: ${{ steps.choose.outputs.folder }}
        INPUT_START: ${{ inputs.start }}
        INPUT_STRICT: ${{ inputs.strict }}
        INPUT_NODES: ${{ inputs.nodes }}
        INPUT_PORT: ${{ inputs.port }}
        INPUT_TOPICS: ${{ inputs.topics }}
        INPUT_SEED: ${{ inputs.seed }}
        INPUT_CHAOS: ${{ inputs.chaos }}
        INPUT_CHAOS_ONLY: ${{ inputs.chaos-only }}
        INPUT_OVERRIDES: ${{ inputs.overrides }}
        INPUT_SCHEMA_REGISTRY: ${{ inputs.schema-registry }}
