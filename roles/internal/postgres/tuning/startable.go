package tuning

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// checkStartable finds settings that are valid but keep the server from starting. The postgres binary checks only that
// each value is valid. A running server accepts most such settings on reload, so the problem would appear only when a
// member has to restart after a crash.
func (s *checker) checkStartable(ctx context.Context) error {
	given := maps.Clone(s.values)
	for _, name := range []string{"ssl", "logging_collector", "huge_pages"} {
		if given[name] == "" {
			continue
		}
		var err error
		if s.values[name], _, err = querySetting(ctx, s, s.program, name, given); err != nil { // normalizes true and 1 to on
			return err
		}
	}
	return errors.Join(s.checkTLSFiles(ctx), s.checkLogDir(ctx), s.checkHugePages(ctx))
}

// checkTLSFiles checks the files that TLS needs.
func (s *checker) checkTLSFiles(ctx context.Context) error {
	if s.values["ssl"] != "on" {
		return nil
	}
	texts := map[string]string{}
	for _, file := range []struct{ name, packaged string }{
		{"ssl_cert_file", "server.crt"}, {"ssl_key_file", "server.key"}, {"ssl_ca_file", ""}, {"ssl_crl_file", ""},
		{"ssl_dh_params_file", ""},
	} {
		place, given := s.values[file.name]
		if !given {
			place = file.packaged
		}
		if place == "" {
			continue
		}
		if !path.IsAbs(place) {
			place = path.Join(s.server.Data, place)
		}
		read, err := s.Query(ctx, modules.Command{Argv: []string{"head", "-c", "65536", place}, User: storage.Account})
		if exit := (*modules.ExitError)(nil); errors.As(err, &exit) {
			output := strings.TrimSpace(exit.Stderr)
			s.addProblem("ssl = on: postgres cannot read %s (%s)", place,
				strings.TrimSpace(output[strings.LastIndex(output, ": ")+1:]))
			continue
		}
		if err == nil && file.name == "ssl_key_file" {
			err = s.checkKeyMode(ctx, place)
		}
		if err != nil {
			return err
		}
		texts[file.name] = string(read.Stdout)
	}
	return s.checkKeyPair(texts["ssl_cert_file"], texts["ssl_key_file"])
}

// checkKeyPair checks a certificate that pgrun did not issue, and its key.
func (s *checker) checkKeyPair(certificate, key string) error {
	warning, err := runner.Section[*pki.Role](s.View).Brought(s.View, certificate, key)
	if err != nil {
		return runner.Refusing("the certificate in postgres.parameters.ssl_cert_file cannot be used").Because("%v", err)
	}
	if warning != "" {
		s.Warn("the certificate in postgres.parameters.ssl_cert_file %s", warning)
	}
	return nil
}

// checkKeyMode checks the owner and mode of a private key, as the server does.
func (s *checker) checkKeyMode(ctx context.Context, place string) error {
	stat, err := s.Lstat(ctx, place)
	if err != nil || !stat.Mode.IsRegular() {
		return err // for a link, only the target's mode matters
	}
	maximum := map[string]fs.FileMode{storage.Account: 0o700, "root": 0o740}[stat.Owner]
	if mode := stat.Mode.Perm(); mode&^maximum != 0 {
		s.addProblem("ssl_key_file = %s: PostgreSQL requires a key owned by postgres with mode 0600, "+
			"or by root with at most 0640, but this key is owned by %s with mode %04o", place, stat.Owner, mode)
	}
	return nil
}

// checkLogDir checks the log directory. The server creates it, but not its parents.
func (s *checker) checkLogDir(ctx context.Context) error {
	dir := s.values["log_directory"]
	if !path.IsAbs(dir) || s.values["logging_collector"] == "off" {
		return nil
	}
	for _, place := range []string{dir, path.Dir(dir)} {
		stat, err := modules.Lookup(ctx, s, place)
		if err != nil {
			return err
		}
		if stat == nil {
			continue
		}
		// Group permissions may make it writable.
		if stat.Mode.IsDir() && stat.Owner != storage.Account && stat.Mode.Perm()&0o022 == 0 {
			s.addProblem("log_directory = %s: postgres cannot write to %s", dir, place)
		}
		return nil
	}
	s.addProblem("log_directory = %s: there is no %s", dir, path.Dir(dir))
	return nil
}

// RefuseMissingLibraries refuses settings that preload a library which this host does not have. PostgreSQL would fail
// to start, on one host after another.
func (p Parameters) RefuseMissingLibraries(ctx context.Context, t *runner.Target, major int) error {
	set, _ := p.Settings()
	if set["dynamic_library_path"] != "" {
		return nil // the libraries may be anywhere
	}
	_, err := t.Known(ctx, "libraries to preload", func(ctx context.Context) error {
		var missing []string
		for _, name := range Elements("shared_preload_libraries", set["shared_preload_libraries"]) {
			there, err := HasLibrary(ctx, t, major, name)
			if err != nil {
				return err
			}
			if !there {
				missing = append(missing, name)
			}
		}
		if len(missing) == 0 {
			return nil
		}
		return runner.Refusing("postgres.parameters.shared_preload_libraries has %s, but there is no %s.so in %s",
			strings.Join(missing, " and "), strings.Join(missing, ".so or "), libraryDir(major)).
			Because("PostgreSQL would not start again").
			Next("add its package to postgres.packages").Next("or remove the library from shared_preload_libraries")
	})
	return err
}

func libraryDir(major int) string { return "/usr/lib/postgresql/" + strconv.Itoa(major) + "/lib" }

// HasLibrary reports whether PostgreSQL can find a library with this name. An empty name counts as found.
func HasLibrary(ctx context.Context, r modules.Reader, major int, name string) (bool, error) {
	if name == "" {
		return true, nil
	}
	place := strings.ReplaceAll(name, "$libdir", libraryDir(major))
	if !strings.Contains(name, "/") {
		place = libraryDir(major) + "/" + name
	}
	for _, place := range []string{place, place + ".so"} {
		_, err := r.Lstat(ctx, place)
		if !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}
