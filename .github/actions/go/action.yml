name: Install Go
description: Installs the newest patch release of the Go version in go.mod.
runs:
  using: composite
  steps:
    # With go-version-file it would be the first patch release, whose known vulnerabilities would fail make vuln.
    - id: go
      shell: bash
      run: awk '$1 == "go" { split($2, v, "."); print "version=" v[1] "." v[2] }' go.mod >>"$GITHUB_OUTPUT"
    - uses: actions/setup-go@v6
      with:
        go-version: ${{ steps.go.outputs.version }}
        check-latest: true
        cache: false # the tests run as root, who has caches of its own
