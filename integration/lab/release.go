package lab

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/integration/image"
)

const (
	pin     = "/etc/apt/preferences.d/lab"
	sources = "/etc/apt/sources.list.d/lab.sources"
)

// Former returns the previous Debian release. With Config.Older, hosts start with its etcd and Patroni, so that real
// upgrades exist. It returns "" if no previous release's packages would run.
func (l *Lab) Former() string {
	if l.Release == "trixie" {
		return "bookworm"
	}
	return ""
}

// Newer reports whether the security suite has a newer version of a package than the release's own suite. After a point
// release both have the same for a while.
func (l *Lab) Newer(ctx context.Context, h *Host, name string) (bool, error) {
	out, err := h.Exec(ctx, "apt-cache", "madison", name)
	versions := map[string]bool{}
	for line := range strings.Lines(out) {
		if _, rest, ok := strings.Cut(line, "|"); ok && strings.Contains(rest, " "+l.Release) {
			version, _, _ := strings.Cut(rest, "|")
			versions[strings.TrimSpace(version)] = true
		}
	}
	return len(versions) > 1, err
}

// Publish makes the newer versions visible to all held-back hosts, so that there is something to upgrade.
func (l *Lab) Publish(ctx context.Context) error {
	return l.forEachHost(ctx, func(ctx context.Context, h *Host) error { return h.Publish(ctx) })
}

// Publish makes the newer versions visible to one host, as if its mirror were ahead of the others.
func (h *Host) Publish(ctx context.Context) error {
	_, err := h.Exec(ctx, "rm", "--force", pin)
	return err
}

// PublishPatroni makes only the newer Patroni visible to one host.
func (h *Host) PublishPatroni(ctx context.Context) error {
	_, err := h.Exec(ctx, "sed", "--in-place", "s/ patroni$//", pin)
	return err
}

// OfferFormerPostgres adds the former Debian release as a low-priority apt source, which makes its PostgreSQL major
// version installable. It returns that version.
func (l *Lab) OfferFormerPostgres(ctx context.Context) (string, error) {
	former := map[string]string{"trixie": "bookworm", "forky": "trixie"}[l.Release]
	files := map[string]string{
		pin: "Package: *\nPin: release n=" + former + "\nPin-Priority: 100\n",
		sources: "Types: deb\nURIs: http://deb.debian.org/debian\nSuites: " + former + "\nComponents: main\n" +
			"Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg\n",
	}
	return image.Releases()[former], l.forEachHost(ctx, func(ctx context.Context, h *Host) error {
		if l.Stage == "former" || strings.HasPrefix(h.Name, "mon") { // that stage has the source already
			return nil
		}
		for path, text := range files {
			if _, err := h.Feed(ctx, strings.NewReader(text), "tee", path); err != nil {
				return err
			}
		}
		_, err := h.Exec(ctx, "apt-get", "update", "-q")
		return err
	})
}
