// Package system implements the Ansible modules that manage packages, services, accounts and kernel settings.
package system

import "github.com/pgrun/pgrun/internal/ansible/tasks/module"

const (
	present = "present"
	absent  = "absent"
	latest  = "latest"
)

// Specs returns the modules.
func Specs() []module.Spec {
	return []module.Spec{
		{Names: []string{"apt"}, New: func() module.Module { return newApt() }},
		{Names: []string{"package"}, New: func() module.Module { return &anyPackage{aptTask: *newApt()} }},
		{Names: []string{"deb822_repository"}, New: newRepository},
		{Names: []string{"debconf"}, New: func() module.Module { return &debconf{} }},
		{Names: []string{"service"}, New: func() module.Module { return &service{} }},
		{Names: []string{"systemd", "systemd_service"}, New: func() module.Module { return &systemd{} }},
		{Names: []string{"user"}, New: newUser},
		{Names: []string{"group"}, New: func() module.Module { return &group{State: present} }},
		{Names: []string{"authorized_key", "ansible.posix.authorized_key"}, New: newAuthorizedKey},
		{Names: []string{"cron"}, New: newCron},
		{Names: []string{"sysctl", "ansible.posix.sysctl"}, New: newSysctl},
		{Names: []string{"modprobe", "community.general.modprobe"}, New: newModprobe},
		{Names: []string{"apt_repository"}, New: newAptRepository},
		{Names: []string{"mount", "ansible.posix.mount"}, New: newMount},
		{Names: []string{"hostname"}, New: func() module.Module { return &hostname{} }},
		{Names: []string{"timezone", "community.general.timezone"}, New: func() module.Module { return &timezone{} }},
		{Names: []string{"locale_gen", "community.general.locale_gen"}, New: func() module.Module { return &localeGen{} }},
		{Names: []string{"openssh_keypair", "community.crypto.openssh_keypair"}, New: newOpenSSHKeypair},
		{Names: []string{"getent"}, New: func() module.Module { return &getent{FailKey: true} }},
		{Names: []string{"package_facts"}, New: func() module.Module { return &packageFacts{} }},
		{Names: []string{"service_facts"}, New: func() module.Module { return &serviceFacts{} }},
	}
}
