package pki

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// AuthorityPath is the file with the certificates by which members of the cluster
// verify each other.
const AuthorityPath = folder + "/ca.crt"

// own is the purpose of the certificate with which pgrun itself asks members.
const own = "pgrun"

// TLS returns how pgrun speaks with a service of a member: with the certificate of
// this host, unless the service speaks plain text.
func TLS(service runner.Address) modules.TLS {
	if service.Scheme != "https" {
		return modules.TLS{}
	}
	return Folder(folder).TLS(own)
}

// Own reports whether the authorities that the hosts know are the cluster's own. With the root of
// a company they also know everybody else who has a certificate from there.
func (r *Role) Own() bool { return roots(r.Authority()) }

// WillBeOwn is Own after the replacement of the authority, where one is under way.
func (r *Role) WillBeOwn() bool {
	return roots(cmp.Or(string(r.NextCertificate), string(r.CACertificate)))
}

func roots(text string) bool {
	list, _ := certificates(text) // Validate reports what cannot be read
	return !slices.ContainsFunc(list, func(c *x509.Certificate) bool { return !root(c) })
}

// validatePeers compares with the other database hosts: clients know one authority,
// whoever leads. Members that speak TLS with each other are hosts of all groups.
func (r *Role) validatePeers(v *runner.View) {
	if r.Between() {
		validateMembers(v)
		return
	}
	if _, serves := v.Host.Door(runner.DoorServer); !serves {
		return
	}
	if others := v.ServersUnlike(Name); len(others) > 0 {
		v.Problem("", "is not the same on %s: clients of one host would not get into the other when that leads. "+
			"Write the section pki where it applies to all hosts of the cluster", others[0].Name)
	}
}

func validateMembers(v *runner.View) {
	type section string
	own := v.Host.Told[Name]
	others := runner.Unlike(v, section(own), func(p runner.Peer) bool { return !bytes.Equal(p.Told[Name], own) })
	if len(others) > 0 {
		v.Problem("members", "is true, and the section pki is not the same on %s: "+
			"the hosts would not reach each other. Write the section where it applies to all hosts of the cluster",
			others[0].Name)
	}
}

// leave takes from the host that leaves the cluster the keys with which it gets into etcd.
func leave(ctx context.Context, t *runner.Target) error {
	if t.Host.Name != t.Given[naming.Departing] {
		return nil
	}
	for _, c := range t.Host.Certificates() {
		if !c.Client {
			continue
		}
		if err := t.Ensure(ctx, modules.File{Path: FolderOf(t.View).Key(c.Purpose), Absent: true}); err != nil {
			return err
		}
	}
	return nil
}
