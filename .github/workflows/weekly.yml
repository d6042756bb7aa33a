name: weekly
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  vuln:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/go
      - run: make vuln

  # The runner itself becomes the host: Ubuntu with PGDG and a kernel of its own, which no lab has.
  pgdg:
    strategy:
      fail-fast: false
      matrix:
        postgres: [17, 19] # the default and the newest
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - name: Refuse a runner that outlives the job
        if: runner.environment != 'github-hosted'
        run: exit 1
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/go
      - run: make build
      - name: Remove the runner's own PostgreSQL
        run: |
          sudo env DEBIAN_FRONTEND=noninteractive apt-get purge -y '?installed?name(^postgresql)'
          sudo rm -rf /etc/postgresql /var/lib/postgresql/*
      - run: sudo integration/onehost.sh bin/pgrun pgdg "$POSTGRES"
        env:
          POSTGRES: ${{ matrix.postgres }}
      - run: sudo journalctl --no-pager --lines 500
        if: failure()

  test-all:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4] # an estimated two hours each on two cores, which leaves room for a slower runner
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # some groups build former releases
          persist-credentials: false
      - uses: ./.github/actions/go
      - uses: ./.github/actions/lab
      # The group arm64 needs root.
      - run: sudo env "PATH=$PATH" make test-all "SHARD=$SHARD"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: results-${{ matrix.shard }}
          path: bin/test
          retention-days: 14
