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

	"github.com/pgrun/pgrun/internal/atomicfile"
	"github.com/pgrun/pgrun/internal/aws"
)

// Cache has the last answers for an inventory file, in a file for each region.
type Cache struct {
	folder, prefix string
	err            error // why there is no folder
}

// NewCache returns the cache of a file that is asked for with some credentials.
func NewCache(file string, o aws.Options) Cache {
	folder, err := os.UserCacheDir()
	if err != nil && os.Geteuid() == 0 { // a unit of systemd has no HOME
		folder, err = "/var/cache", nil
	}
	file, noPath := filepath.Abs(file)
	key := fmt.Sprintf("%q", []string{file, cmp.Or(o.Profile, os.Getenv("AWS_PROFILE")), o.RoleARN})
	return Cache{folder: filepath.Join(folder, "pgrun"), prefix: "ec2-" + digest(key) + "-", err: cmp.Or(err, noPath)}
}

func (c Cache) path(region string) string { return filepath.Join(c.folder, c.prefix+region+".json") }

// Regions returns those that have an answer.
func (c Cache) Regions() []string {
	var regions []string
	entries, _ := os.ReadDir(c.folder) // Read and Write tell what is wrong with it
	for _, entry := range entries {
		if region, ok := strings.CutPrefix(entry.Name(), c.prefix); ok && c.err == nil {
			regions = append(regions, strings.TrimSuffix(region, ".json"))
		}
	}
	return regions
}

// Read returns the last answer of a region, and the zero value if there is none.
func (c Cache) Read(region string) (Answer, error) {
	if c.err != nil {
		return Answer{}, nil // Write tells
	}
	text, err := os.ReadFile(c.path(region))
	if errors.Is(err, fs.ErrNotExist) {
		return Answer{}, nil
	}
	if err != nil {
		return Answer{}, err
	}
	var answer Answer
	if err := json.Unmarshal(text, &answer); err != nil {
		return Answer{}, fmt.Errorf("%s: %w", c.path(region), err)
	}
	return answer, nil
}

// Write replaces the answer of a region atomically.
func (c Cache) Write(region string, answer Answer) error {
	if c.err != nil {
		return c.err
	}
	if err := os.MkdirAll(c.folder, 0o700); err != nil {
		return err
	}
	text, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	return atomicfile.Write(c.path(region), append(text, '\n'), nil)
}
