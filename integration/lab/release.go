package lab

import (
	"context"
	"fmt"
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

// holdBack hides newer PostgreSQL and HAProxy versions in the security suite from apt, so the host sees only the point
// release. For etcd and Patroni, it sees only the versions of the former release.
func (l *Lab) holdBack(ctx context.Context, h *Host) error {
	pins := ""
	for name, family := range map[string]string{"postgresql-" + l.Postgres(): "postgresql-* libpq5 libpq-dev", "haproxy": "haproxy"} {
		newer, err := l.Newer(ctx, h, name)
		if err != nil {
			return err
		}
		if newer {
			pins += fmt.Sprintf("Package: %s\nPin: release n=%s-security\nPin-Priority: -1\n\n", family, l.Release)
		}
	}
	former := l.Former()
	if former == "" {
		_, err := h.Feed(ctx, strings.NewReader(pins), "tee", pin)
		return err
	}
	pins += fmt.Sprintf("Package: etcd-server etcd-client patroni\nPin: release n=%s\nPin-Priority: -1\n", l.Release)
	if _, err := h.Feed(ctx, strings.NewReader(pins), "tee", pin); err != nil {
		return err
	}
	source := fmt.Sprintf("Types: deb\nURIs: http://deb.debian.org/debian\nSuites: %s\nComponents: main\nSigned-By: /usr/share/keyrings/debian-archive-keyring.gpg\n", former)
	if _, err := h.Feed(ctx, strings.NewReader(source), "tee", sources); err != nil {
		return err
	}
	_, err := h.Exec(ctx, "apt-get", "update", "-q")
	return err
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
		if strings.HasPrefix(h.Name, "mon") {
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
