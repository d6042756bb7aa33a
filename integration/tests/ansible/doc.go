// Package ansible compares pgrun with Ansible, and tests vaults and sudo passwords.
package ansible
