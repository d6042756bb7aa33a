// Package plaintext names the files that decide whether etcd or Patroni may respond without TLS. They are in a host's
// directory of certificates, and the role pki writes them.
package plaintext

import "github.com/pgrun/pgrun/modules"

// ForMembers returns the rule for this cluster's members: before a move to TLS, and during it.
func ForMembers(dir string) modules.PlainRule {
	return modules.PlainRule{While: dir + "/moving-to-tls", Until: dir + "/pgrun.crt"}
}

// ForPartner returns the rule for the other cluster of a pair, which may move at another time: until it has.
func ForPartner(dir string) modules.PlainRule {
	return modules.PlainRule{Until: dir + "/partner-uses-tls"}
}
