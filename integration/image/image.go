// Package image builds the images for lab hosts. It depends only on the docker CLI, so it compiles quickly and the
// images can be built while the rest is compiling.
package image

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/machine"
)

//go:embed Dockerfile
var dockerfile []byte

//go:embed aws.Dockerfile
var awsStages []byte

//go:embed ansible.Dockerfile
var ansibleStages []byte

//go:embed clients.Dockerfile
var clientStages []byte

//go:embed applications.Dockerfile
var applicationStages []byte

//go:embed fixture.Dockerfile
var fixtureStages []byte

//go:embed next.Dockerfile
var nextStages []byte

//go:embed older.Dockerfile
var olderStages []byte

//go:embed pooler.Dockerfile
var poolerStages []byte

//go:embed kernel.Dockerfile
var kernelStages []byte

//go:embed arm64.Dockerfile
var arm64Stages []byte

//go:embed browser.Dockerfile
var browserStages []byte

//go:embed stock.Dockerfile
var stockStages []byte

//go:embed apt-install.sh
var aptInstallScript string

// dockerfileFor returns the Dockerfile that contains a stage.
func dockerfileFor(stage string) []byte {
	for _, more := range [][]byte{
		awsStages, ansibleStages, clientStages, fixtureStages, poolerStages, kernelStages, arm64Stages, browserStages,
		olderStages, stockStages, applicationStages, nextStages,
	} {
		if bytes.Contains(more, []byte(" AS "+stage+"\n")) {
			return slices.Concat(dockerfile, more)
		}
	}
	return dockerfile
}

// archiveKeys is the keyring for Debian's archive, from the package debian-archive-keyring.
const archiveKeys = "/usr/share/keyrings/debian-archive-keyring.gpg"

// digestLabel holds the digest of the Dockerfile that an image was built from.
const digestLabel = "org.pgrun.lab.dockerfile"

// Releases maps the Debian releases that hosts can run to their PostgreSQL versions. forky is still in development and
// changes daily, so no test of the gate may depend on it.
func Releases() map[string]string {
	return map[string]string{"bookworm": "15", "trixie": "17", "forky": "18"}
}

// Make returns the image name for a stage of the Dockerfile. It builds the image unless the existing one came from an
// identical Dockerfile.
func Make(ctx context.Context, stage, release string) (string, error) {
	name := "pgrun-lab-" + stage + ":" + release
	digest := sha256.Sum256(dockerfileFor(stage))
	want := hex.EncodeToString(digest[:])
	if isUpToDate(ctx, name, want) {
		return name, nil
	}
	unlock, err := lockBuild(release) // concurrent builds would each use their own copy of the base image
	if err != nil {
		return "", err
	}
	defer unlock()
	if isUpToDate(ctx, name, want) { // built while waiting for the lock
		return name, nil
	}
	if err := machine.Check(ctx); err != nil {
		return "", err
	}
	if err := ensureBaseImage(ctx, release); err != nil {
		return "", err
	}
	_, err = docker.Run(ctx, bytes.NewReader(dockerfileFor(stage)), "docker", "build", "--target", stage, "--tag", name,
		"--build-arg", "RELEASE="+release, "--build-arg", "POSTGRES="+Releases()[release], "--label", digestLabel+"="+want,
		"-")
	if err != nil {
		return "", fmt.Errorf("building %s: %w", name, explainUnreachableMirror(err))
	}
	return name, nil
}

var unreachableMirror = regexp.MustCompile(`failure resolving|(Could not|Unable to) (resolve|connect to)`)

func explainUnreachableMirror(err error) error {
	if !unreachableMirror.MatchString(err.Error()) {
		return err
	}
	return fmt.Errorf("%w\nA container cannot reach Debian's mirror. %s", err, machine.FirewallAdvice)
}

func isUpToDate(ctx context.Context, name, digest string) bool {
	have, err := docker.Command(ctx, "image", "inspect", "--format", `{{index .Config.Labels "`+digestLabel+`"}}`, name)
	return err == nil && strings.TrimSpace(have) == digest
}

// lockBuild waits until no other build on this machine holds the named lock.
func lockBuild(name string) (unlock func(), err error) {
	// The file may be another user's. In /tmp, not even root may open that with O_CREAT (fs.protected_regular).
	path := filepath.Join(os.TempDir(), "pgrun-lab-"+name+".lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		f, err = os.Open(path)
	}
	if err != nil {
		return nil, err
	}
	_ = f.Chmod(0o644) // for other users, whatever the umask is; only the owner can, and has
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("waiting for another build of images: %w", err), f.Close())
	}
	return func() { _ = f.Close() }, nil
}

// ensureBaseImage makes sure that debian:<release> exists. If it is missing, it is pulled from the registry or built
// from Debian's mirror.
func ensureBaseImage(ctx context.Context, release string) error {
	name := "debian:" + release
	if _, err := docker.Command(ctx, "image", "inspect", name); err == nil {
		return nil
	}
	pulling, cancel := context.WithTimeout(ctx, 15*time.Minute) // a slow link; docker itself gives up on a silent one
	defer cancel()
	_, pulled := docker.Command(pulling, "pull", "--quiet", name)
	if pulled == nil {
		return nil
	}
	if err := runDebootstrap(ctx, release, name); err != nil {
		return fmt.Errorf("%w (and before that: %w)", err, pulled)
	}
	return nil
}

// installDebootstrap installs debootstrap and Debian's keys on this machine, unless it has them.
func installDebootstrap(ctx context.Context) error {
	_, missing := exec.LookPath("debootstrap")
	_, unknown := os.Stat(archiveKeys)
	if errors.Join(missing, unknown) == nil {
		return nil
	}
	_, err := docker.Run(ctx, nil, "sh", "-c", aptInstallScript, "apt-install", "debootstrap", "debian-archive-keyring")
	if err != nil {
		return fmt.Errorf("installing debootstrap and debian-archive-keyring: %w", err)
	}
	return nil
}

// runDebootstrap builds a minimal Debian image from packages.
func runDebootstrap(ctx context.Context, release, name string) error {
	if os.Getuid() != 0 {
		return fmt.Errorf("%s cannot be pulled, and only root can make it with debootstrap: "+
			"let Docker reach a registry, or run this once as root", name)
	}
	if err := installDebootstrap(ctx); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("/var/tmp", "pgrun-lab-") // Debian 13 mounts /tmp with nodev, which debootstrap refuses
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	root, archive := filepath.Join(dir, "root"), filepath.Join(dir, "root.tar")
	// The sid script works for every release, including those newer than debootstrap itself. Without --force-check-gpg,
	// missing keys cause only a warning, and root would run unverified packages.
	if _, err := docker.Run(ctx, nil, "debootstrap", "--variant=minbase", "--force-check-gpg", "--keyring="+archiveKeys, release, root, "http://deb.debian.org/debian",
		"/usr/share/debootstrap/scripts/sid"); err != nil {
		return err
	}
	if _, err := docker.Run(ctx, nil, "tar", "--directory", root, "--create", "--numeric-owner", "--file", archive, "."); err != nil {
		return err
	}
	_, err = docker.Command(ctx, "import", "--change", `CMD ["bash"]`, archive, name)
	return err
}
