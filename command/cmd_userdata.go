package command

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/archive"
	"github.com/pgrun/pgrun/internal/aws"
)

// maxUserData is EC2's size limit for user data.
const maxUserData = 16 << 10

const userDataHelp = `Every instance of the cluster gets the same user data. It contains the
inventory, and downloads pgrun from your URL and verifies its checksum. Then the
instances build the cluster by themselves, in any order. With an inventory from
EC2, or with --updates, a timer keeps them up to date. AWS is not contacted.

  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
      --binary URL         where instances load this pgrun from: https://... or
                           s3://BUCKET/KEY; {arch} stands for amd64 or arm64
      --arch ARCH          amd64 (default) or arm64, if the URL has no {arch}
      --updates URL        s3://BUCKET/KEY, where instances look for a newer
                           inventory
      --archive FILE       also write the inventory to this file, for you to
                           upload to the --updates URL, and its checksums,
                           ports and bucket to FILE.json`

//go:embed user-data.tmpl
var userDataText string

// userData is the input of the template.
type userData struct {
	Binaries []binary
	Bucket   string // S3 bucket with the binaries; "" if they are downloaded over HTTP
	// Inventory is set if the inventory is a single file of static hosts; otherwise Archive is set. Both are base64. If
	// both are empty, instances must download the inventory from Updates.
	Inventory, Archive string
	Updates            string
	Timer              bool
}

func (p *program) userDataCommand() *cli.Command {
	return &cli.Command{
		Name: "user-data", Usage: "Prints cloud-init user data that builds the cluster when instances boot",
		UsageText: "pgrun user-data --binary URL [flags] > user-data.yml", Description: userDataHelp,
		Flags: flagsOf("inventory",
			&cli.StringFlag{Name: "binary"}, &cli.StringFlag{Name: "arch", Value: "amd64"},
			&cli.StringFlag{Name: "updates"}, &cli.StringFlag{Name: "archive"},
		),
		Action: p.userData,
	}
}

func (p *program) userData(c *cli.Context) (err error) {
	if c.NArg() > 0 {
		return usagef("user-data takes no argument: -i names the inventory")
	}
	data := userData{Updates: c.String("updates")}
	if data.Updates != "" {
		if _, err := aws.ParseObject(data.Updates); err != nil {
			return usagef("--updates: %v", err)
		}
	}
	if data.Binaries, data.Bucket, err = p.resolveBinaries(c); err != nil {
		return err
	}
	inv, err := p.bundleInventory(c)
	if err != nil {
		return err
	}
	previous, err := readPreviousArchive(c.String("archive"))
	if err != nil {
		return err
	}
	if data.Updates != "" || c.IsSet("archive") {
		inv.AddAges(previous)
	}
	return p.writeUserData(data, inv, c.String("archive"))
}

func (p *program) writeUserData(data userData, inv inventoryBundle, archivePath string) error {
	whole, err := inv.Pack()
	if err != nil {
		return err
	}
	if data.Timer = inv.dynamic || data.Updates != ""; data.Timer || inv.single == nil {
		data.Archive = base64.StdEncoding.EncodeToString(whole)
	} else {
		data.Inventory = gzipBase64(inv.single)
	}
	text, err := p.renderUserData(data)
	if err != nil {
		return err
	}
	if archivePath != "" {
		if err := writeArchive(inv, whole, archivePath); err != nil {
			return usagef("--archive: %v", err)
		}
	}
	_, err = p.stdout.Write(text)
	return err
}

func (p *program) renderUserData(data userData) ([]byte, error) {
	page, err := template.New("user data").Parse(userDataText)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := page.Execute(&out, data); err != nil {
		return nil, err
	}
	switch {
	case out.Len() <= maxUserData:
	case data.Archive != "" && data.Updates != "":
		fmt.Fprintf(p.stderr, "note: the inventory does not fit into the %d bytes that EC2 allows: instances boot only "+
			"after you upload the --archive file to %s\n", maxUserData, data.Updates)
		data.Archive = ""
		return p.renderUserData(data)
	case data.Archive != "":
		return nil, usagef("the user data would have %d bytes (the packed inventory takes %d), but EC2 allows %d: "+
			"remove comments and other clusters from the inventory, or have instances load it from S3 with --updates",
			out.Len(), len(data.Archive), maxUserData)
	default: // other clouds allow more
		fmt.Fprintf(p.stderr, "warning: the user data has %d bytes, but EC2 allows %d: compress it (gzip), which "+
			"cloud-init understands\n", out.Len(), maxUserData)
	}
	return out.Bytes(), nil
}

// readPreviousArchive returns the archive that --archive replaces, or an empty one.
func readPreviousArchive(path string) (*archive.Archive, error) {
	packed, _ := os.ReadFile(path) // often the file does not exist
	if len(packed) == 0 {
		return &archive.Archive{}, nil
	}
	previous, err := archive.Read(packed)
	if err != nil {
		return nil, usagef("--archive: refused to overwrite %s: %v; delete it, or name another file", path, err)
	}
	return previous, nil
}

func writeArchive(inv inventoryBundle, packed []byte, path string) error {
	if err := os.WriteFile(path, packed, 0o644); err != nil {
		return err
	}
	if info, _ := os.Stat(path); info == nil || !info.Mode().IsRegular() { // such as /dev/null
		return nil
	}
	sums, err := inv.EncodeChecksums(packed, filepath.Dir(path), inv.needs)
	if err != nil {
		return err
	}
	return os.WriteFile(path+archive.ChecksumsSuffix, sums, 0o644)
}

func gzipBase64(text []byte) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(text) // writing to memory cannot fail
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(out.Bytes())
}

// anyArch is the placeholder for the instance's architecture in --binary.
const anyArch = "{arch}"

// binary is the download URL and checksum of pgrun for one architecture.
type binary struct{ Arch, URL, Sum string }

// resolveBinaries returns the binaries selected by --binary and --arch, and their bucket if they are in S3.
func (p *program) resolveBinaries(c *cli.Context) (list []binary, bucket string, err error) {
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
			return nil, "", fmt.Errorf("cannot read the pgrun binary: %w", err)
		}
		list = append(list, binary{Arch: arch, URL: address, Sum: fmt.Sprintf("%x", sha256.Sum256(content))})
	}
	if len(list) == 0 {
		return nil, "", usageError{lacking}
	}
	if lacking != nil {
		fmt.Fprintf(p.stderr, "note: this user data is for %s instances\n", list[0].Arch)
	}
	return list, bucket, nil
}

// bucketOf validates the URL of a binary, and returns its bucket if it is in S3.
func bucketOf(text string) (string, error) {
	const wanted = "--binary URL: where instances load pgrun from, " +
		"such as https://files.example.net/pgrun-linux-amd64 or s3://BUCKET/pgrun-linux-{arch}"
	address, err := url.Parse(text)
	if err != nil {
		return "", usagef(wanted)
	}
	switch {
	case address.User != nil:
		return "", usagef("--binary URL: every process of an instance can read its user data, so the URL must not contain " +
			"a password")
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
