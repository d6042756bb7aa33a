# One pull request a month for each kind.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: monthly}
    groups:
      modules: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/go]
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
