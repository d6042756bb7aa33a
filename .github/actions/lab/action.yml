name: Prepare a runner for the lab
description: Frees disk space, and raises a limit of the kernel.
runs:
  using: composite
  steps:
    # A runner promises 14 GB of disk, too little for Go's caches, the images and the hosts.
    - shell: bash
      if: runner.environment == 'github-hosted'
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    # The systemd of every host takes some, and all count as root's.
    - shell: bash
      run: sudo sysctl fs.inotify.max_user_instances=1024
