package cluster

import (
	"encoding/pem"

	"github.com/pgrun/pgrun/internal/pg/pguri"
	"github.com/pgrun/pgrun/runner"
)

// Replicates reports whether the cluster is part of a primary/standby pair: it has a standby cluster, or was itself
// created as a standby cluster.
func Replicates(v *runner.View) bool {
	if v.Watch.Partner != nil {
		return true
	}
	published, _ := runner.Published[Published](v.Host, Name)
	return published.StandbyOf != ""
}

func (r *Role) validateStandby(v *runner.View) {
	source, err := pguri.ParseSource(r.StandbyOf)
	if _, err := pguri.ParseSource(r.StandbyOf); r.StandbyReindex && err != nil {
		v.Problem("standby_reindex", "applies only if standby_of is a server URI: remove this option")
	}
	switch {
	case err != nil && r.StandbyOf != "" && !clusterName.MatchString(r.StandbyOf):
		v.Problem("standby_of", "%v", err)
	case (source.SSLMode == "verify-full") != (r.StandbyCACertificate != ""):
		v.Problem("standby_ca_certificate", "must be used with ?sslmode=verify-full in the URI of standby_of: "+
			"set both or neither")
	case r.StandbyCACertificate != "":
		if block, _ := pem.Decode([]byte(r.StandbyCACertificate)); block == nil || block.Type != "CERTIFICATE" {
			v.Problem("standby_ca_certificate", "is not a PEM certificate: paste the certificate itself, or use `!file PATH`")
		}
	}
}
