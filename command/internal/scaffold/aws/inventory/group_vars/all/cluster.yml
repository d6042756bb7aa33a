# OpenTofu reads this file too, so it must have no tags such as !ssm.
cluster:
  name: "{{ .Name }}"
  postgres_version: 17
  # Where clients come from. The VPCs must stay in the list: the NLB is there.
  networks: [{{ range $i, $r := .Regions }}{{ if $i }}, {{ end }}{{ .Network }}{{ end }}]
  # Nothing is done before EC2 lists this many hosts.
  expected: {etcd: {{ .Count "etcd" }}, postgres: {{ .Count "postgres" }}, balancers: {{ .Count "balancers" }}}
{{- if and (gt (len .Regions) 1) (not .Standby) }}
  preferred_site: {{ (index .Regions 0).Name }}
{{- end }}
