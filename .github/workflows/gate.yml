name: gate
on: [push, pull_request]
permissions:
  contents: read
jobs:
  gate:
    # A branch of this repository has run the gate when it was pushed.
    if: github.event_name == 'push' || github.event.pull_request.head.repo.full_name != github.repository
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # lint and the API check compare with the releases
          persist-credentials: false
      - uses: ./.github/actions/go
      - uses: ./.github/actions/lab
      # Only root can make the hosts' base image if it cannot be pulled.
      - run: sudo env "PATH=$PATH" sh .ci/run
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: events
          path: bin/test
          retention-days: 14
