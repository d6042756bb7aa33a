package region

import (
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestUnlistedMemberIsFoundInHardenedRules(t *testing.T) {
	got := findUnlisted(runner.NewView("main", runner.Peer{}, nil, nil, nil), []string{
		"hostssl replication replicator 127.0.0.1/32 scram-sha-256",
		"hostssl replication replicator 10.1.0.4/32 scram-sha-256", // of the standby cluster
		"hostssl replication replicator 10.0.0.2/32 scram-sha-256",
		"hostssl postgres pgrun_probe 10.0.0.2/32 scram-sha-256",
	})
	if len(got) != 1 || got[0].Address.String() != "10.0.0.2" {
		t.Errorf("%+v", got)
	}
}
