package etcd

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// refuseOtherTransport refuses to switch a member with data between plain text and TLS.
// Members that speak differently do not understand each other, so one after the other
// would leave the quorum, and Patroni its leader.
func (m *member) refuseOtherTransport(ctx context.Context, r modules.Reader) error {
	c, err := readConfigured(ctx, r)
	if err != nil || c.ClientURL == "" || strings.HasPrefix(c.ClientURL, m.me.Client.Scheme+":") {
		return err
	}
	if data, err := hasData(ctx, r, c.DataDir); err != nil || !data {
		return err
	}
	const why = "a cluster that exists cannot change this, since its members would lose each other"
	if m.secured() {
		return runner.Refusing("etcd of %s speaks plain text (%s), with data in %s, and pki.members is true",
			m.me.Name, configPath, c.DataDir).
			Because(why).
			Next("leave pki.members out. A new cluster has TLS between its members from the beginning")
	}
	return runner.Refusing("etcd of %s speaks TLS with the other members (%s), with data in %s, "+
		"and pki.members is not true", m.me.Name, configPath, c.DataDir).
		Because(why).
		Next("write members: true into the section pki again, with its authority")
}

// refuseNewAuthority refuses certificates that the running members would not believe:
// they read the list of authorities only when they start.
func (m *member) refuseNewAuthority(ctx context.Context, r modules.Reader) error {
	if !m.secured() {
		return nil
	}
	if data, err := m.hasData(ctx, r); err != nil || !data {
		return err
	}
	differ, known, err := runner.Section[*pki.Role](m.view).Replaced(ctx, m.view, r)
	if err != nil || !differ {
		return err
	}
	if !known {
		return runner.Refusing("etcd of %s does not know the authority that comes first in pki.ca_certificate", m.me.Name).
			Because("with its certificates the members would lose each other").
			Next("have pki.ca_certificate and pki.ca_key name the authority that it knows (%s), "+
				"and rotate-ca.yml replace that", pki.AuthorityPath).
			Next("or, if %s was down while all others took the new one, stop etcd there, move its etcd data away (%s) "+
				"and run site.yml on all hosts, which adds it again", m.me.Name, m.data)
	}
	_, stale, err := m.service().Running().Stale(ctx, r)
	if err == nil && slices.Contains(stale, pki.AuthorityPath) {
		err = runner.Refusing("etcd of %s has not restarted since pki.ca_certificate changed, and it changes again",
			m.me.Name).
			Because("the members may lose each other").
			Next("run `pgrun restart.yml` before")
	}
	return err
}

// refuseOtherCluster refuses what would take this member out of its cluster.
func (m *member) refuseOtherCluster(ctx context.Context, r modules.Reader) error {
	for _, refuse := range []func(context.Context, modules.Reader) error{m.refuseOtherName, m.refuseOtherTransport, m.refuseMoved, m.refuseNewAuthority} {
		if err := refuse(ctx, r); err != nil {
			return err
		}
	}
	return nil
}
