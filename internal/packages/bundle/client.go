package bundle

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Where a host keeps the index of its bundle. Only pgrun's own apt commands read it, through APT_CONFIG: /etc/apt stays
// as it is, and no other source takes part.
const (
	HostDir    = "/var/lib/pgrun/bundle"
	HostIndex  = HostDir + "/" + IndexFile
	HostConfig = HostDir + "/apt.conf"
	// AptConfig is the content of HostConfig. apt reads it before the host's own files, which would override it. But it
	// applies the settings below Binary::PROGRAM after all files.
	AptConfig = `// Written by pgrun.
APT::Sources::With:: "` + HostIndex + `";
Binary::apt-get {` + aptOverrides + `};
Binary::apt-cache {` + aptOverrides + `};
`
	// aptOverrides hide the host's sources. apt fails on a default release that no source has. It finds the files in its
	// cache. The parents of these keys need their usual values, or apt would replace them by empty ones.
	aptOverrides = `
  Dir "/";
  Dir::Etc "etc/apt/";
  Dir::Cache "var/cache/apt/";
  Dir::Etc::SourceList "/dev/null";
  Dir::Etc::SourceParts "/dev/null";
  Dir::Cache::pkgcache "";
  Dir::Cache::srcpkgcache "";
  Dir::Cache::Archives "` + AptCache + `";
  APT::Default-Release "";
`
	// AptCache is where a host stores the files that it receives.
	AptCache = "/var/cache/apt/archives"
)

// The kinds of a worker's requests.
const (
	AskIndex = "bundle-index" // answered by a Listing, after the controller has verified every file
	AskRead  = "bundle-read"  // the body is a list of Range; answered by their content
	AskOffer = "bundle-offer" // the body is a Listing of what a bundle should have; answered by a Difference
	AskWrite = "bundle-write" // the body is the content of the last answer's ranges; answered by the next list of Range
)

// DownloadAction is the action that makes a bundle, and ToVariable its variable for the directory.
const (
	DownloadAction = "download-bundle"
	ToVariable     = "to"
)

// Listing describes a bundle.
type Listing struct {
	Info  Info
	Index string
}

// Difference is what an offer would change in a bundle.
type Difference struct {
	Lacking []string // NAME=VERSION
	Dropped []string // damaged files that the offer does not replace
	Changes bool
	// What the bundle has afterwards, with its older versions.
	Packages int
	Size     int64
}

// Setup is what a worker knows of its bundle from the start.
type Setup struct {
	Path string `json:"path"` // on the controller
	// Digest is that of the index. It is "" in a run that needs the bundle only if it has to install something.
	Digest string `json:"digest,omitempty"`
	// Needs has the host's packages. On the host that makes a bundle, it has those of each kind of host.
	Needs []modules.PackageNeeds `json:"needs,omitempty"`
}

// Client is a worker's access to the bundle on the controller.
type Client struct {
	Setup
	System System // of this host
	Ask    func(ctx context.Context, kind string, body []byte) ([]byte, error)
	// Unwritten is the index that check mode has not given to apt. It then stands in for apt's candidates.
	Unwritten Index
}

type clientKey struct{}

// With returns a context in which apt installs from the client's bundle. With nil it uses the host's own sources.
func With(ctx context.Context, c *Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// From returns the client of a context, or nil.
func From(ctx context.Context) *Client {
	c, _ := ctx.Value(clientKey{}).(*Client)
	return c
}

// IsCurrent reports whether the contents of HostConfig and HostIndex are those for this run.
func (c *Client) IsCurrent(config, index []byte) bool {
	return string(config) == AptConfig && len(index) > 0 && (c.Digest == "" || c.Digest == Digest(string(index)))
}

// ExplainMisfit says what to do if apt cannot install from the bundle.
func (c *Client) ExplainMisfit() advice.Text {
	return advice.Format("the bundle lacks a package, or is older than this host's system: run %s, or set the host up "+
		"from the image that its peers have; a pin in /etc/apt/preferences.d can also forbid a package",
		FormatCommand(c.Path))
}

// FormatCommand returns the command that makes or completes a bundle, in backticks.
func FormatCommand(dir string) advice.Text {
	variable := ToVariable + "=" + dir
	if !plainPath.MatchString(dir) { // -e splits name=value at spaces
		text, _ := json.Marshal(dir) // a string has no error
		variable = "{" + ToVariable + ": " + string(text) + "}"
	}
	return advice.Command("bundle.yml", "-e", variable).Say(" (the first host downloads; if it has no network, name a " +
		"machine that has, with `-i ADDRESS, -l ADDRESS` after the inventory's -i, or with --local; " +
		"see docs/install.md#bundles-of-packages)")
}

var plainPath = regexp.MustCompile(`^[\w:./+-]+$`)

// FetchIndex returns the text of the bundle's index. It fails if the bundle is damaged, or is for another system.
func (c *Client) FetchIndex(ctx context.Context) (string, error) {
	body, err := c.Ask(ctx, AskIndex, nil)
	if err != nil {
		return "", err
	}
	var listing Listing
	if err := json.Unmarshal(body, &listing); err != nil {
		return "", err
	}
	if listing.Info.System != c.System {
		return "", fmt.Errorf("the bundle %s is for %s, but this host has %s: run bundle.yml on such a host, with another "+
			"directory, and set apt_repo.path to that", c.Path, listing.Info.System, c.System)
	}
	return listing.Index, nil
}

// FetchFiles brings the files that dir lacks. progress gets the percentage that has arrived.
func (c *Client) FetchFiles(ctx context.Context, dir string, files Index, progress func(percent int64)) error {
	lacking := files.Lacking(dir)
	receiver, err := NewReceiver(dir, lacking)
	if err != nil {
		return err
	}
	for left := receiver.Remaining(); ; {
		ranges, err := receiver.Next()
		if err != nil {
			return err
		}
		if len(ranges) == 0 {
			return nil
		}
		progress(lacking.percentDone(left))
		request, err := json.Marshal(ranges)
		if err != nil {
			return err
		}
		data, err := c.Ask(ctx, AskRead, request)
		if err != nil {
			return err
		}
		if err := receiver.Write(data); err != nil {
			return err
		}
		left -= int64(len(data))
	}
}

// percentDone is in steps of 10, so that hosts with similar progress share a line of output.
func (x Index) percentDone(left int64) int64 {
	return (x.Size() - max(left, 0)) * 10 / max(x.Size(), 1) * 10
}

// Offer returns what the controller's bundle lacks of a listing.
func (c *Client) Offer(ctx context.Context, listing Listing) (Difference, error) {
	request, err := json.Marshal(listing)
	if err != nil {
		return Difference{}, err
	}
	body, err := c.Ask(ctx, AskOffer, request)
	if err != nil {
		return Difference{}, err
	}
	var difference Difference
	err = json.Unmarshal(body, &difference)
	return difference, err
}

// SendFiles sends what the controller lacks of the last offer. The controller then completes its bundle.
func (c *Client) SendFiles(ctx context.Context, dir string, files Index, progress func(percent int64)) error {
	var data []byte
	for left := files.Size(); ; left -= int64(len(data)) {
		body, err := c.Ask(ctx, AskWrite, data)
		if err != nil {
			return err
		}
		var ranges []Range
		if err := json.Unmarshal(body, &ranges); err != nil {
			return err
		}
		if len(ranges) == 0 {
			return nil
		}
		progress(files.percentDone(left))
		if data, err = files.ReadRanges(dir, ranges); err != nil {
			return err
		}
	}
}
