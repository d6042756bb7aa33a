ansible_user: admin
# Who may log in as admin. A key that you remove here stops working.
# os:
#   ssh_keys: [ssh-ed25519 AAAA... you@example.com]
pki:
  ca_certificate: !file ../../../ca.crt
  ca_key: !ssm /pgrun/{{ .Name }}/ca.key
  required: true
  members: true
  names:                        # of the NLBs, in the private zone that OpenTofu makes
{{- if .Standby }}
    - {{ (index .Regions 0).Name }}.{{ .Name }}.internal
{{- else }}
    - db.{{ .Name }}.internal
{{- range .Regions }}{{ if .Count "balancers" }}
    - {{ .Name }}.{{ $.Name }}.internal
{{- end }}{{ end }}{{ end }}
imds:
  root_only: true               # the instance's role can read all secrets
pgbouncer:
  password: !ssm /pgrun/{{ .Name }}/pooler
  processes: 2                  # each uses one core of a balancer
  # session: each client has a server connection to itself, and a switchover ends it.
  # transaction: thousands of clients share a few connections, but a SET passes to other
  # clients. On balancers, they wait through a switchover. See docs/connecting.md#applications.
  pool_mode: session
  # Short queries run faster, but PostgreSQL's log lacks the addresses of pooled clients.
  application_name_add_host: false    # cluster.hardening turns it on
pgbackrest:
  # Keep a copy of secrets/backups elsewhere: without it nobody can read a backup.
  cipher_pass: !ssm /pgrun/{{ .Name }}/backups
  s3:
    bucket: {{ .Bucket "backups" }}
    endpoint: {{ .S3 }}
    region: {{ .BucketRegion }}
    key_type: auto
