# OpenTofu reads this file too, so it must have no tags such as !ssm.
cluster:
  name: "{{ .Standby }}"
  standby_of: "{{ .Name }}"
{{- with index .Regions 1 }}
  expected: {etcd: {{ .Count "etcd" }}, postgres: {{ .Count "postgres" }}, balancers: {{ .Count "balancers" }}}
{{- end }}
