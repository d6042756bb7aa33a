package roster

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

const (
	// instanceCache is the cache of an instance that configures itself.
	instanceCache = "/var/cache/pgrun"
	stateDir      = "/var/lib/pgrun"
	maxCopyBytes  = 32 << 20
)

// Copy is the list of another region, as a host keeps it for a controller that has lost that region.
type Copy struct {
	Region string
	Answer
}

func (c Copy) key() Key { return Key{c.Region, c.Query} }

// copiesPath returns the file that a pushed run leaves. destroy.yml removes it by its prefix.
func copiesPath(cluster string) string { return stateDir + "/" + cluster + ".instances.json" }

// ReadCopies returns those of the wanted lists that a host has, from pushed runs and from its own.
func ReadCopies(ctx context.Context, host modules.Reader, cluster string, wanted []Key) []Copy {
	copies := readOrZero[[]Copy](ctx, host, copiesPath(cluster))
	names, _ := host.ReadDir(ctx, instanceCache) // only an instance that configures itself has it
	for _, name := range names {
		for _, key := range wanted {
			if strings.HasPrefix(name, "ec2-") && strings.HasSuffix(name, "-"+key.Region+".json") {
				copies = append(copies, Copy{key.Region, readOrZero[Answer](ctx, host, instanceCache+"/"+name)})
			}
		}
	}
	return slices.DeleteFunc(copies, func(c Copy) bool { return !slices.Contains(wanted, c.key()) })
}

// readOrZero ignores a missing or damaged file, since another host may have the list.
func readOrZero[T Answer | []Copy](ctx context.Context, host modules.Reader, path string) (none T) {
	text, err := host.ReadFile(ctx, path, maxCopyBytes)
	if err != nil {
		return none
	}
	var value T
	if err := json.Unmarshal(text, &value); err != nil {
		return none
	}
	return value
}

// WriteCopies stores lists on a host. It keeps those of other regions, which may be unavailable just now.
func WriteCopies(ctx context.Context, host modules.Host, cluster string, copies []Copy) error {
	kept := slices.DeleteFunc(readOrZero[[]Copy](ctx, host, copiesPath(cluster)), func(old Copy) bool {
		return slices.ContainsFunc(copies, func(c Copy) bool { return c.Region == old.Region })
	})
	text, err := json.Marshal(append(kept, copies...))
	if err != nil {
		return err
	}
	if err := modules.MakeMissingDir(ctx, host, stateDir); err != nil {
		return err
	}
	return host.WriteFile(ctx, modules.Content{Path: copiesPath(cluster), Data: text, Attributes: modules.Root(0o600)})
}
