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

  # A job may take 6 hours, and make test-all takes longer. So each group is a job.
  groups:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      list: ${{ steps.groups.outputs.list }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: groups
        shell: bash
        run: |
          list=$(awk '/^[a-z]/ && $1 != "gate" { print $1 }' integration/groups.txt | jq -Rnc '[inputs] | unique')
          echo "list=$list" >>"$GITHUB_OUTPUT"

  test-all:
    needs: groups
    strategy:
      fail-fast: false
      max-parallel: 10 # leaves runners for the gate
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.list) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # some groups build former releases
          persist-credentials: false
      - uses: ./.github/actions/go
      - uses: ./.github/actions/lab
      # The group arm64 needs root. The timeout includes the images, which the tests build as they need them.
      - run: sudo env "PATH=$PATH" make test-all "GROUP=$GROUP" TIMEOUT=2h
        env:
          GROUP: ${{ matrix.group }}
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: events-${{ matrix.group }}
          path: bin/test
          retention-days: 14
