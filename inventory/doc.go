// Package inventory reads Ansible inventories. It supports groups with hosts, children and vars, host ranges,
// group_vars and host_vars next to the inventory and the playbook, extra variables, and host patterns. Hosts come from
// a Source: a YAML or INI file, a script, a host list, or EC2 through an aws_ec2 file.
//
// A host's variables are merged as YAML nodes, with mappings merged recursively. The precedence is Ansible's, from
// lowest to highest: the variables of "all", those of the host's groups (parents before children, then by
// ansible_group_priority, then by name), group_vars/all, the other group_vars, the host's own variables, host_vars, and
// -e. Each node keeps its source position, so that every problem can point to it. Templates are rendered when
// Host.Section is called for their variable.
package inventory
