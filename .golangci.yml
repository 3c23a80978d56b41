version: "2"

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - depguard
    - errorlint
    - exhaustive
    - forbidigo
    - misspell
    - nilerr
    - nolintlint
    - revive
    - unconvert
    - usetesting
    - zerologlint
  settings:
    depguard:
      rules:
        # Who may import what of ours is the test in internal/lint; this is
        # about packages that have no place here at all.
        main:
          list-mode: lax
          deny:
            - pkg: log$
              desc: zerolog is the logger, handed down, never global
            - pkg: log/slog
              desc: zerolog is the logger
            - pkg: github.com/rs/zerolog/log
              desc: no global logger
            - pkg: io/ioutil
              desc: use io and os
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w
            - pkg: github.com/stretchr/testify
              desc: tests use the standard library
    errcheck:
      exclude-functions:
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (io.Closer).Close
        - fmt.Fprintf
        - fmt.Fprintln
        - fmt.Fprint
    exhaustive:
      # Most switches mean some cases and leave the rest to what follows; one
      # that must name every case says //exhaustive:enforce.
      explicit-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^fmt\.Print.*$
          msg: write to the command's output or to the logger
        - pattern: ^time\.Sleep$
          msg: await the event
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: errorf
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: var-declaration
    staticcheck:
      # Not ST1005 (error strings in lower case): many of ours are Kafka's own
      # words, which users look for. The others are about comments' form.
      checks: ["all", "-ST1000", "-ST1003", "-ST1005", "-ST1016", "-ST1020", "-ST1021", "-ST1022", "-QF1001", "-QF1008"]
  exclusions:
    presets:
      - std-error-handling
    rules:
      # A test's clean-up may ignore what it cannot help, and a test may want
      # the very error, not one that wraps it.
      - path: _test\.go
        linters: [errcheck, errorlint]
      # Tests under synctest sleep in false time, and some play slow clients.
      - path: _test\.go
        linters: [forbidigo]
      # These programs print reports, and play slow networks and pauses in real time.
      - path: ^(bench|compat-tests)/
        linters: [forbidigo]
      # Generators are programs of their own.
      - path: internal/gen/
        linters: [depguard, forbidigo]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gci
    - gofumpt
  settings:
    gci:
      # The standard library, other modules, and ours, in three groups.
      sections:
        - standard
        - default
        - prefix(github.com/gregor-broker/gregor)
