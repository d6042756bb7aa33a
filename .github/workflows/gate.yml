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
          fetch-depth: 0 # lint and the tests read former releases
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
  tofu:
    if: github.event_name == 'push' || github.event.pull_request.head.repo.full_name != github.repository
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/go
      - uses: opentofu/setup-opentofu@v1
        with:
          tofu_wrapper: false
      # The code reads the files that these commands write. None of them contacts AWS.
      - run: |
          make build
          bin/pgrun init --topology aws --regions eu-west-1,eu-central-1 --name orders "$RUNNER_TEMP/orders"
          cp -r examples/aws/. "$RUNNER_TEMP/orders"
          cp bin/pgrun "$RUNNER_TEMP/orders/pgrun-linux-amd64"
          cd "$RUNNER_TEMP/orders"
          ./pgrun-linux-amd64 user-data -i inventory --binary 's3://boot/pgrun-linux-{arch}' \
            --updates s3://boot/inventory.tar.gz --archive inventory.tar.gz > user-data.yml
          tofu fmt -check -diff
          tofu init -backend=false -input=false
          tofu validate
