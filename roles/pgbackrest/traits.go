package pgbackrest

import (
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/runner"
)

// Traits is for the engine, and no part of the library's API.
func (*Role) Traits() traits.Traits {
	// A backup host's own password would also apply to the repository in S3. The database hosts could not archive to a
	// repository that it creates.
	bucket := traits.SharedSecret{
		Key: "cipher_pass", Between: traits.BackupAndDatabaseHosts, Find: findBucketPassword,
		Report: func(v *runner.View, other string) {
			v.Problem("s3", "would have different passwords on %s and %s: set pgbackrest.s3.cipher_pass once, for all hosts",
				v.Host.Name, other)
		},
	}
	return traits.Traits{WritesSettings: true, ProbeRank: 3, SharedSecrets: []traits.SharedSecret{bucket}}
}

func findBucketPassword(section *yaml.Node) *yaml.Node {
	_, s3 := yamlnode.Get(section, "s3")
	if s3 == nil || s3.Kind != yaml.MappingNode {
		return nil
	}
	_, password := yamlnode.Get(s3, "cipher_pass")
	if password == nil {
		_, password = yamlnode.Get(section, "cipher_pass")
	}
	return password
}
