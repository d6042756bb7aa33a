# Downloads all packages for hosts without a mirror.
# It puts the packages that the inventory's hosts need, with their dependencies,
# into a directory on this machine. Hosts install from it with apt_repo: {source:
# bundle, path: DIR}. One host downloads, and installs nothing: the first of the
# inventory, the one that -l names, or with --local this machine. To continue a
# killed run, or to add newer versions, repeat the command.
#
# Interrupts: nothing
# Deletes: nothing
# Example: pgrun bundle.yml -e to=packages
# Manual: docs/install.md#bundles-of-packages
# Purpose: Build and change

- name: bundle # title: download the packages into the bundle
  hosts: all
  roles: [{role: apt_repo, action: download-bundle}]
