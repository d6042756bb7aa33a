# The hosts are the instances with these tags: pgrun:cluster, Name (such as db1) and
# pgrun:groups (such as etcd,postgres). The format is that of Ansible's plugin.
plugin: amazon.aws.aws_ec2
regions: [{{ range $i, $r := .Regions }}{{ if $i }}, {{ end }}{{ .Name }}{{ end }}]
filters:
  tag:pgrun:cluster: "{{ .Name }}"
hostnames: [tag:Name]
strict: true
compose:
  address: private_ip_address
  # SSH goes through Session Manager, so no port is open for it.
  ansible_host: instance_id
  ansible_ssh_common_args: >-
    '-o ProxyCommand="aws ssm start-session --region ' ~ placement.region ~
    ' --target %h --document-name AWS-StartSSHSession --parameters portNumber=%p"'
keyed_groups:
  - key: tags['pgrun:groups'].split(',')
    separator: ""
groups:
  # Clients of port 6432 wait while the leader changes, and get no error.
  poolers: "'balancers' in tags['pgrun:groups'].split(',')"
{{- if .Standby }}
  # A separate cluster, configured in group_vars/standby. Its instances have the same tag pgrun:cluster.
  standby: placement.region == '{{ (index .Regions 1).Name }}'
{{- end }}
