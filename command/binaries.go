package command

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/urfave/cli/v2"
)

// anyArch stands for the instance's processor in --binary.
const anyArch = "{arch}"

// binary is where instances of one processor load pgrun from.
type binary struct{ Arch, URL, Sum string }

// binaries returns those of --binary and --arch, and their bucket if they are in S3.
func (p *program) binaries(c *cli.Context) (list []binary, bucket string, err error) {
	arches := []string{c.String("arch")}
	if strings.Contains(c.String("binary"), anyArch) && !c.IsSet("arch") {
		arches = []string{"amd64", "arm64"}
	}
	var lacking error
	for _, arch := range arches {
		address := strings.ReplaceAll(c.String("binary"), anyArch, arch)
		if bucket, err = bucketOf(address); err != nil {
			return nil, "", err
		}
		program, err := p.self.For("linux", arch)
		if err != nil {
			lacking = fmt.Errorf("--arch %s: %w", arch, err)
			continue
		}
		content, err := os.ReadFile(program)
		if err != nil {
			return nil, "", fmt.Errorf("read this program: %w", err)
		}
		list = append(list, binary{Arch: arch, URL: address, Sum: fmt.Sprintf("%x", sha256.Sum256(content))})
	}
	if len(list) == 0 {
		return nil, "", usageError{lacking}
	}
	if lacking != nil {
		fmt.Fprintf(p.stderr, "note: this user data is for %s instances only: %v\n", list[0].Arch, lacking)
	}
	return list, bucket, nil
}

// bucketOf checks the address of a binary, and returns its bucket if it is in S3.
func bucketOf(text string) (string, error) {
	const wanted = "--binary URL: where instances load pgrun from, " +
		"such as https://files.example.net/pgrun-linux-amd64 or s3://BUCKET/pgrun-linux-{arch}"
	address, err := url.Parse(text)
	if err != nil {
		return "", usagef(wanted)
	}
	switch {
	case address.User != nil:
		return "", usagef("--binary URL: every process of an instance can read its user data, so no password may be in it")
	case address.Scheme == "s3":
		object, err := aws.ParseObject(text)
		if err != nil {
			return "", usagef("--binary: %v", err)
		}
		return object.Bucket, nil
	case !slices.Contains([]string{"https", "http", "file"}, address.Scheme) || strings.ContainsAny(text, "'\n"):
		return "", usagef(wanted)
	}
	return "", nil
}
