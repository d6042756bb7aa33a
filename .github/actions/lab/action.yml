name: Make room for the lab
description: Removes unused SDKs. A runner promises 14 GB of disk, too little for Go's caches, the images and the hosts.
runs:
  using: composite
  steps:
    - shell: bash
      if: runner.environment == 'github-hosted'
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
