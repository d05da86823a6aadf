version: "2"
linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - errcheck
    - errorlint
    - forbidigo
    - gocritic
    - govet
    - ineffassign
    - misspell
    - nilerr
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errorlint:
      # Error kinds are compared directly. A cause is formatted with %v when its kind must not propagate.
      comparison: false
      errorf: false
    misspell:
      ignore-rules: [exportfs]
    staticcheck:
      # revive checks names and doc comments. The QF checks are style suggestions.
      checks: [all, "-QF*", "-ST1000", "-ST1020", "-ST1021", "-ST1022", "-ST1003", "-ST1012"]
    forbidigo:
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for an event, or poll with a growing interval under a deadline
        - pattern: ^exec\.Command(Context)?$
          msg: use pkg/base/run to start child processes
        - pattern: ^fmt\.Print(f|ln)?$
          msg: write to the command's output, or log
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-naming
        - name: indent-error-flow
        - name: var-naming
  exclusions:
    generated: strict
    rules:
      # Only pkg/base/run starts child processes.
      - path: ^pkg/base/run/
        linters: [forbidigo]
      # Developer tools and tests may print, start processes and sleep.
      - path: ^hack/|^test/|_test\.go$
        linters: [forbidigo]
      # These tools ignore errors just before they exit, or during best-effort cleanup after a reported failure.
      - path: ^hack/|^test/lab/vm/
        linters: [errcheck, unparam]
      # Unchecked Close calls and constant helper arguments are harmless in tests.
      - path: _test\.go$
        linters: [errcheck, unparam]
      # The names in pkg/base/fault are error kinds, so they have no Err prefix.
      - path: ^pkg/base/fault/
        text: error-naming
      # The CSI specification dictates the RPC names.
      - path: ^pkg/csi/v0/
        text: var-naming
formatters:
  enable: [gofmt]
