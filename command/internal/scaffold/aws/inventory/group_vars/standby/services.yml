# The passwords are those of the source, whose database roles the standby has.
pki:
  ca_certificate: !file ../../../standby.crt
  ca_key: !ssm /pgrun/{{ .Name }}/standby.key
  names: [{{ (index .Regions 1).Name }}.{{ .Name }}.internal]
