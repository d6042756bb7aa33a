# The standby cluster uses the source's passwords, because it replicates its database roles.
pki:
  ca_certificate: !file ../../../standby.crt
  ca_key: !ssm /pgrun/{{ .Name }}/standby.key
  names: [{{ (index .Regions 1).Name }}.{{ .Name }}.internal]
