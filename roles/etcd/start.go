package etcd

import (
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) startableAction() runner.Action {
	return startcheck.Action(func(v *runner.View) []startcheck.Checker {
		m := newMember(r, v)
		return []startcheck.Checker{startcheck.Service{
			Title: "etcd", Unit: m.serviceSpec().Unit, User: "etcd", Program: "/usr/bin/etcd", Package: "etcd-server",
			Config: configPath, HasIdentity: true, TLS: pki.FolderOf(v).TLS(Name),
			Data: []string{m.data, m.data + "/member", m.walDir(), m.data + "/member/snap", m.data + "/member/snap/db"},
			Parse: startcheck.YAML{
				Required: []string{"name", "data-dir", "listen-peer-urls", "listen-client-urls", "advertise-client-urls"},
				Integers: []string{"heartbeat-interval", "election-timeout", "quota-backend-bytes", "snapshot-count"},
			}.Parse,
		}}
	})
}
