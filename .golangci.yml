# The arrows between the packages, and the house's measures.
version: "2"

run:
  build-tags: [integration, bench]

linters:
  default: none
  enable:
    - cyclop
    - depguard
    - errcheck
    - forbidigo
    - funlen
    - gochecknoglobals
    - gochecknoinits
    - govet
    - ineffassign
    - misspell
    - revive
    - staticcheck
    - unused
  settings:
    cyclop:
      max-complexity: 15
    funlen:
      lines: 60
      statements: 40
      ignore-comments: true
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: '.*'
          pkg: ^(os|os/exec|net/http)$
          msg: Host is the only way to the machine
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
    depguard:
      # Each rule denies what is pgrun's and allows what the arrows allow; a
      # name that ends with $ is that package alone.
      rules:
        # internal has four floors. The leaves import only each other.
        leaves:
          list-mode: lax
          files:
            - "${base-path}/advice/**"
            - "${base-path}/internal/base/**"
            - "${base-path}/modules/quote/**"
            - "${base-path}/internal/queries/**"
            - "${base-path}/runner/consult/**"
            - "${base-path}/internal/fault/**"
            - "${base-path}/internal/gauge/**"
            - "${base-path}/internal/pg/**"
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
          deny: &ours
            - pkg: github.com/pgrun/pgrun
              desc: the arrows of the packages forbid it
        # The second floor reads a machine through modules.
        machine:
          list-mode: lax
          files: ["${base-path}/internal/host/**", "${base-path}/internal/packages/**", "!$test"]
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/modules$
          deny: *ours
        # The third has what roles and the engine share. It knows the contract, but neither a role nor the engine.
        shared:
          list-mode: lax
          files:
            - "${base-path}/internal/change/**"
            - "${base-path}/internal/guard/**"
            - "${base-path}/internal/platform/**"
            - "${base-path}/internal/logs/**"
            - "${base-path}/internal/status/**"
            - "!$test"
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/internal/change
            - github.com/pgrun/pgrun/internal/guard
            - github.com/pgrun/pgrun/internal/platform
            - github.com/pgrun/pgrun/runner/costrule
            - github.com/pgrun/pgrun/internal/logs
            - github.com/pgrun/pgrun/internal/status
            - github.com/pgrun/pgrun/modules$
            - github.com/pgrun/pgrun/runner$
          deny: *ours
        # The top floor has whole subjects. It knows neither the controller nor the command line.
        helpers:
          list-mode: lax
          files:
            - "${base-path}/internal/ansible/**"
            - "${base-path}/internal/aws/**"
            - "${base-path}/internal/hostcmd/**"
            - "${base-path}/internal/playbookinfo/**"
            - "!$test"
          allow:
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/inventory$
            - github.com/pgrun/pgrun/modules
            - github.com/pgrun/pgrun/playbooks$
            - github.com/pgrun/pgrun/runner$
          deny: *ours
        config:
          list-mode: lax
          files: ["${base-path}/config/**"]
          allow:
            - github.com/pgrun/pgrun/config
            - github.com/pgrun/pgrun/internal/ansible/vault
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
          deny: *ours
        inventory:
          list-mode: lax
          files: ["${base-path}/inventory/**"]
          allow:
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/inventory
          deny: *ours
        playbooks:
          list-mode: lax
          files: ["${base-path}/playbooks/**"]
          allow:
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/inventory$
            - github.com/pgrun/pgrun/playbooks
          deny: *ours
        modules:
          list-mode: lax
          files: ["${base-path}/modules/**", "${base-path}/internal/run/local/**", "${base-path}/internal/run/moduletest/**"]
          allow:
            - github.com/pgrun/pgrun/internal/run/local$
            - github.com/pgrun/pgrun/internal/run/moduletest$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/modules
          deny: *ours
        contract:
          list-mode: lax
          files: ["${base-path}/runner/*.go", "!$test"]
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/modules$
          deny: *ours
        wire:
          list-mode: lax
          files: ["${base-path}/internal/run/wire/**", "${base-path}/internal/run/report/**", "${base-path}/internal/run/engine/**"]
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/internal/change
            - github.com/pgrun/pgrun/internal/guard
            - github.com/pgrun/pgrun/internal/platform
            - github.com/pgrun/pgrun/runner/costrule
            - github.com/pgrun/pgrun/internal/logs
            - github.com/pgrun/pgrun/internal/status
            - github.com/pgrun/pgrun/modules$
            - github.com/pgrun/pgrun/runner$
            - github.com/pgrun/pgrun/internal/run/report$
            - github.com/pgrun/pgrun/internal/run/wire$
          deny: *ours
        worker:
          list-mode: lax
          files: ["${base-path}/runner/worker/**"]
          allow:
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/runner/costrule
            - github.com/pgrun/pgrun/modules
            - github.com/pgrun/pgrun/runner$
            - github.com/pgrun/pgrun/runner/worker
          deny: *ours
        ssh:
          list-mode: lax
          files: ["${base-path}/runner/ssh/**", "${base-path}/internal/run/openssh/**"]
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/run/openssh$
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/inventory$
            - github.com/pgrun/pgrun/modules$
            - github.com/pgrun/pgrun/runner$
            - github.com/pgrun/pgrun/runner/ssh
            - github.com/pgrun/pgrun/internal/run/wire$
          deny: *ours
        control:
          list-mode: lax
          files: ["${base-path}/runner/control/**", "!$test"]
          allow:
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/inventory$
            - github.com/pgrun/pgrun/modules
            - github.com/pgrun/pgrun/playbooks$
            - github.com/pgrun/pgrun/runner
          deny: *ours
        roles:
          list-mode: lax
          files: ["${base-path}/roles/**", "${base-path}/internal/service/**", "!$test"]
          allow:
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/internal/change
            - github.com/pgrun/pgrun/internal/guard
            - github.com/pgrun/pgrun/internal/platform
            - github.com/pgrun/pgrun/runner/costrule
            - github.com/pgrun/pgrun/internal/logs
            - github.com/pgrun/pgrun/internal/status
            - github.com/pgrun/pgrun/internal/hostcmd
            - github.com/pgrun/pgrun/modules$
            - github.com/pgrun/pgrun/internal/service
            - github.com/pgrun/pgrun/modules/apt$
            - github.com/pgrun/pgrun/roles
            - github.com/pgrun/pgrun/runner$
          deny: *ours
        # Procedures stand above the roles. Only the registry attaches them.
        below-procedures:
          list-mode: lax
          files:
            - "${base-path}/roles/*/**"
            - "!${base-path}/roles/internal/procedure/**"
            - "!$test"
          deny:
            - pkg: github.com/pgrun/pgrun/roles/internal/procedure
              desc: no role imports a procedure
        roles-tests:
          list-mode: lax
          files: ["${base-path}/roles/**/*_test.go", "${base-path}/internal/service/**/*_test.go"]
          allow:
            - github.com/pgrun/pgrun/internal/service
            - github.com/pgrun/pgrun/internal/run/local$
            - github.com/pgrun/pgrun/internal/run/moduletest$
            - github.com/pgrun/pgrun/advice
            - github.com/pgrun/pgrun/internal/base
            - github.com/pgrun/pgrun/modules/quote
            - github.com/pgrun/pgrun/internal/queries
            - github.com/pgrun/pgrun/runner/consult
            - github.com/pgrun/pgrun/internal/fault
            - github.com/pgrun/pgrun/internal/gauge
            - github.com/pgrun/pgrun/internal/pg/
            - github.com/pgrun/pgrun/internal/host/
            - github.com/pgrun/pgrun/internal/packages
            - github.com/pgrun/pgrun/config$
            - github.com/pgrun/pgrun/internal/change
            - github.com/pgrun/pgrun/internal/guard
            - github.com/pgrun/pgrun/internal/platform
            - github.com/pgrun/pgrun/runner/costrule
            - github.com/pgrun/pgrun/internal/logs
            - github.com/pgrun/pgrun/internal/status
            - github.com/pgrun/pgrun/internal/hostcmd
            - github.com/pgrun/pgrun/inventory$
            - github.com/pgrun/pgrun/modules
            - github.com/pgrun/pgrun/playbooks$
            - github.com/pgrun/pgrun/roles
            - github.com/pgrun/pgrun/runner$
            - github.com/pgrun/pgrun/runner/roletest$
          deny: *ours
        integration:
          list-mode: lax
          files: ["${base-path}/integration/**"]
          allow: [github.com/pgrun/pgrun/integration]
          deny:
            - pkg: github.com/pgrun/pgrun
              desc: it runs the binary
  exclusions:
    generated: lax
    presets: [std-error-handling]
    rules:
      # Tests are long tables; what they keep is theirs.
      - path: _test\.go$
        linters: [cyclop, errcheck, forbidigo, funlen, gochecknoglobals, misspell, revive]
      # So is the code that the integration tests share.
      - path: ^integration/internal/(harness|monitor|scenario|twins|[a-z]+lab)/
        linters: [cyclop, errcheck, funlen, misspell, revive]
      - path: ^(integration|runner/roletest|modules/fake)/
        linters: [gochecknoglobals]
      # Tables of patterns, which must be compiled outside of functions.
      - path: ^internal/logs/history/signs\.go$
        linters: [gochecknoglobals]
      # Types are constants that Go cannot write as such.
      - source: 'reflect\.TypeFor\['
        linters: [gochecknoglobals]
      # Everything but roles and modules has the machine in its own hands.
      - path-except: ^(roles|modules|internal/service|internal/ansible/tasks/(files|system|commands|postgresql))/
        linters: [forbidigo]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gofmt]
