# Downloads all packages that the inventory's hosts need, with their dependencies, into a directory on this machine:
# pgrun bundle.yml -e to=DIR. Hosts install from it with apt_repo: {source: bundle, path: DIR}.
# One host downloads, and installs nothing: the first of the inventory, the one that -l names, or with --local this
# machine. To continue a killed run, or to add newer versions, repeat the command.
- name: bundle
  hosts: all
  roles: [{role: apt_repo, action: download-bundle}]
