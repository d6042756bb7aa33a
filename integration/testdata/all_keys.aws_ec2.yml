# Every key of the format that pgrun takes. TestEC2Inventory has the instances.
plugin: amazon.aws.aws_ec2
profile: operator
assume_role_arn: arn:aws:iam::123456789012:role/reader
regions: [eu-west-1, eu-central-1]
strict: true
filters:
  tag:pgrun:cluster: [main, second]
  instance-state-name: running
include_filters:
  - tag:Guest: "yes"
exclude_filters:
  - tag:Retired: "yes"
hostnames:
  - {name: "tag:Alias", prefix: "tag:pgrun:cluster", separator: "-"}
  - tag:Name
  - private-ip-address
compose:
  ansible_host: private_ip_address
  where: placement.availability_zone | upper ~ '/' ~ instance_type
  team: tags.Team | default('nobody')
keyed_groups:
  - {key: "tags['pgrun:groups'].split(',')", separator: ""}
  - {key: placement.region, prefix: region, parent_group: regions}
  - {key: tags, prefix: tag}
groups:
  irish: placement.region == 'eu-west-1'
  voters: "'etcd' in tags['pgrun:groups'] and state.name == 'running'"
