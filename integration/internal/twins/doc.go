// Package twins runs a playbook with Ansible and with pgrun, on equal hosts.
package twins
