# There is no keepalived: a VPC does not move addresses. An NLB is in front of these hosts.
haproxy:
  statistics_password: !ssm /pgrun/{{ .Name }}/statistics
