package yamlnode

import "gopkg.in/yaml.v3"

// IsVault reports whether a node is a !vault value.
func IsVault(n *yaml.Node) bool {
	return n.ShortTag() == "!vault" || n.ShortTag() == "!vault-encrypted"
}

// The tags for secrets in an AWS secret store.
const (
	TagSSM            = "!ssm"
	TagSecretsManager = "!secretsmanager"
)
