// Package twins runs a playbook with Ansible and with pgrun, on identical hosts.
package twins
