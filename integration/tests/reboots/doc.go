// Package reboots tests reboot.yml and system-upgrade.yml, and the refusal of hosts that sort text differently.
package reboots
