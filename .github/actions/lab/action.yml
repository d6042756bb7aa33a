name: Prepare a runner for the lab
description: Frees disk space.
runs:
  using: composite
  steps:
    # A runner promises 14 GB of disk, too little for Go's caches, the images and the hosts.
    - shell: bash
      if: runner.environment == 'github-hosted'
      run: >-
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
        /usr/share/swift && docker image prune --all --force
