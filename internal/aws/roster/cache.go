package roster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/base/atomicfile"
)

// Cache stores EC2's last answers for an inventory file, with one file per region.
type Cache struct {
	dir, prefix string
	err         error // why there is no cache directory
}

// NewCache returns the cache for an inventory file and a set of credentials.
func NewCache(file string, o aws.Options) Cache {
	dir, err := os.UserCacheDir()
	if err != nil && os.Geteuid() == 0 { // a systemd unit has no HOME
		dir, err = filepath.Dir(instanceCache), nil
	}
	file, noPath := filepath.Abs(file)
	key := fmt.Sprintf("%q", []string{file, cmp.Or(o.Profile, os.Getenv("AWS_PROFILE")), o.RoleARN})
	return Cache{dir: filepath.Join(dir, "pgrun"), prefix: "ec2-" + shortHash(key) + "-", err: cmp.Or(err, noPath)}
}

func (c Cache) regionPath(region string) string { return filepath.Join(c.dir, c.prefix+region+".json") }

// Regions returns the regions that have a cached EC2 response.
func (c Cache) Regions() []string {
	var regions []string
	entries, _ := os.ReadDir(c.dir) // Read and Write report any error
	for _, entry := range entries {
		if region, ok := strings.CutPrefix(entry.Name(), c.prefix); ok && c.err == nil {
			regions = append(regions, strings.TrimSuffix(region, ".json"))
		}
	}
	return regions
}

// Read returns the cached EC2 response for a region, or the zero value if there is none.
func (c Cache) Read(region string) (Answer, error) {
	if c.err != nil {
		return Answer{}, nil // Write reports the error
	}
	text, err := os.ReadFile(c.regionPath(region))
	if errors.Is(err, fs.ErrNotExist) {
		return Answer{}, nil
	}
	if err != nil {
		return Answer{}, err
	}
	var answer Answer
	if err := json.Unmarshal(text, &answer); err != nil {
		return Answer{}, fmt.Errorf("%s: %w", c.regionPath(region), err)
	}
	return answer, nil
}

// Write atomically replaces the cached EC2 response for a region.
func (c Cache) Write(region string, answer Answer) error {
	if c.err != nil {
		return c.err
	}
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	text, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	return atomicfile.Write(c.regionPath(region), append(text, '\n'), nil)
}
