# Checks that hold for the lines that are new or changed since they came. Older lines get no pass for them.
version: "2"

run:
  build-tags: [integration, bench]

linters:
  default: none
  enable: [lll]
  settings:
    lll:
      line-length: 120

issues:
  new-from-rev: 92be421
  max-issues-per-linter: 0
  max-same-issues: 0
