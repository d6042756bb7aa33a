package config

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

const maxSecret = 64 << 10

// resolved caches the value of a secret source, which is fetched only once.
type resolved struct {
	once  sync.Once
	value string
	err   error
}

// fetchOnce returns the value of a secret source such as !env or !file. The value is fetched on first use and then
// cached.
func (f *Files) fetchOnce(ctx context.Context, n *yaml.Node) (string, error) {
	if fault := sourceFault(n); fault != "" {
		return "", errors.New(fault)
	}
	id := f.cacheKey(n)
	f.mu.Lock()
	if f.secrets == nil {
		f.secrets = map[string]*resolved{}
	}
	r, ok := f.secrets[id]
	if !ok {
		r = &resolved{}
		f.secrets[id] = r
	}
	f.mu.Unlock()
	r.once.Do(func() { r.value, r.err = f.fetchSource(ctx, n) })
	return r.value, r.err
}

// wasFetched reports whether the value of a source has been requested before.
func (f *Files) wasFetched(n *yaml.Node) bool {
	id := f.cacheKey(n)
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.secrets[id] != nil
}

// cacheKey returns the key under which a source's value is cached. Sources that refer to the same value get the same
// key.
func (f *Files) cacheKey(n *yaml.Node) string {
	if isStored(n) {
		return n.ShortTag() + "\x00" + n.Value
	}
	parts := []string{n.ShortTag(), filepath.Dir(f.Pos(n).File), n.Value}
	return strings.Join(append(parts, argvOf(n)...), "\x00")
}

func (f *Files) fetchSource(ctx context.Context, n *yaml.Node) (string, error) {
	pos := f.Pos(n)
	dir := filepath.Dir(pos.File)
	switch n.ShortTag() {
	case "!env":
		value, ok := os.LookupEnv(n.Value)
		if !ok {
			return "", fmt.Errorf("the environment variable %s is not set", n.Value)
		}
		return cleanSecret(pos, "the environment variable "+n.Value, value)
	case tagDerived:
		return f.fetchDerived(ctx, n)
	case "!file":
		return f.fetchFile(pos, inputfile.Absolute(dir, n.Value))
	case yamlnode.TagSSM, yamlnode.TagSecretsManager:
		return f.fetchStored(ctx, n)
	case "!command":
		value, err := Command{argv: argvOf(n), dir: dir}.Output(ctx, nil)
		if err != nil {
			return "", err
		}
		return cleanSecret(pos, "the command "+n.Content[0].Value, value)
	}
	return f.fetchVault(n)
}

// argvOf returns the program and the arguments of a !command.
func argvOf(n *yaml.Node) []string {
	var argv []string
	for _, argument := range n.Content {
		argv = append(argv, argument.Value)
	}
	return argv
}

// Stores fetches the value for a tag such as !ssm and a name. Its errors include the name.
type Stores func(ctx context.Context, tag, name string) (string, error)

// UseStores sets the function that resolves !ssm and !secretsmanager. Call it before decoding anything.
func (f *Files) UseStores(stores Stores) { f.stores = stores }

func isStored(n *yaml.Node) bool {
	return n.ShortTag() == yamlnode.TagSSM || n.ShortTag() == yamlnode.TagSecretsManager
}

var (
	parameterName = regexp.MustCompile(`^(arn:[a-z-]+:ssm:[a-z0-9-]+:\d{12}:parameter/)?[\w./-]+(:[\w.-]+)?$`)
	secretName    = regexp.MustCompile(`^(arn:[a-z-]+:secretsmanager:[a-z0-9-]+:\d{12}:secret:)?[\w/+=.@-]+(#.+)?$`)
)

// storedFault returns the syntax error in the name after !ssm or !secretsmanager, or "". The message omits the name, in
// case the user wrote the secret there by mistake.
func storedFault(n *yaml.Node) string {
	switch {
	case n.ShortTag() == yamlnode.TagSSM && !parameterName.MatchString(n.Value):
		return "!ssm takes the name or the ARN of a parameter in Parameter Store: !ssm /pgrun/orders/replication"
	case n.ShortTag() == yamlnode.TagSecretsManager && !secretName.MatchString(n.Value):
		return "!secretsmanager takes the name or the ARN of a secret, optionally followed by #key to select a value in " +
			"its JSON: !secretsmanager orders/app#password"
	}
	return ""
}

func (f *Files) fetchStored(ctx context.Context, n *yaml.Node) (string, error) {
	if f.stores == nil {
		return "", errors.New(n.ShortTag() + " can only be used in an inventory")
	}
	value, err := f.stores(ctx, n.ShortTag(), n.Value)
	if err != nil {
		return "", err
	}
	return cleanSecret(f.Pos(n), "the value of "+n.Value, value)
}

// ReadSecret returns the secret in a file, as !file does. It refuses an encrypted file.
func ReadSecret(path string) (Secret, error) {
	saved, err := vault.ReadFile(path, maxSecret)
	if err != nil {
		return Secret{}, fmt.Errorf("the file %s: %w", path, err)
	}
	if vault.IsEncrypted(saved) {
		return Secret{}, fmt.Errorf("the file %s is encrypted: decrypt it first, with pgrun vault decrypt", path)
	}
	value, err := cleanSecret(Pos{}, "the file "+path, string(saved))
	return NewSecret(value), err
}

// SameSecret reports whether a stored value equals secret. It first trims the stored value in the same way as any
// fetched secret.
func SameSecret(stored string, secret Secret) bool {
	value, err := cleanSecret(Pos{}, "", stored)
	return stored == secret.Reveal() || err == nil && value == secret.Reveal()
}
