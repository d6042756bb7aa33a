package haproxy

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const oneWriter = "the writes port leads to one server"

// withoutWriter returns "" when exactly one server of the writes port is up,
// else what there is instead. It refuses where no wait helps.
func (r *Role) withoutWriter(ctx context.Context, o modules.Reader, v *runner.View) (string, error) {
	text, err := r.ask(ctx, o, "/;csv")
	if err != nil {
		return "", err
	}
	states, err := serverStates(text, writes)
	if err != nil {
		return "", err
	}
	missing := notOne(states)
	if missing == "" || rest.Standby(ctx, o, v) {
		return "", nil
	}
	return missing, refuseLeader(ctx, o, v, states)
}

// notOne returns "" when exactly one server is up and every one was checked:
// HAProxy counts a server as up until its first check, so that just after a
// start one may be left that nobody has asked yet. One that somebody took out is
// never checked.
func notOne(states []state) string {
	var up int
	var told, unchecked []string
	for _, s := range states {
		if s.up() {
			up++
		}
		if !s.checked() && !s.aside() {
			unchecked = append(unchecked, s.server)
		}
		told = append(told, s.server+" "+s.status)
	}
	switch {
	case len(unchecked) > 0:
		return "HAProxy has not checked " + strings.Join(unchecked, ", ") + " since it started"
	case up != 1:
		return fmt.Sprintf("%d servers of the writes port are up, not 1 (%s)", up, strings.Join(told, ", "))
	}
	return ""
}

// state is a server's line of the statistics.
type state struct{ server, status, check string }

// up reports whether HAProxy sends clients there: UP, and "UP 1/3" while
// checks begin to fail.
func (s state) up() bool { return s.status == "UP" || strings.HasPrefix(s.status, "UP ") }

// checked reports whether HAProxy has asked the server since it started: INI
// is a check that was never made, and an asterisk one that is under way.
func (s state) checked() bool {
	return s.check != "" && s.check != "INI" && s.check != "UNK" && s.check != "* INI"
}

func serverStates(text []byte, proxy string) ([]state, error) {
	lines, err := statisticsLines(text)
	if err != nil {
		return nil, err
	}
	var states []state
	for _, l := range lines {
		if l.proxy == proxy && l.server != "FRONTEND" && l.server != "BACKEND" {
			states = append(states, l.state)
		}
	}
	return states, nil
}

type line struct {
	state
	proxy, limit string
}

// ownName is what pgrun calls proxies and servers. Messages have commands with
// these names.
var ownName = regexp.MustCompile(`^[A-Za-z0-9._:-]+$`)

func statisticsLines(text []byte) ([]line, error) {
	table := csv.NewReader(bytes.NewReader(bytes.TrimPrefix(text, []byte("# "))))
	table.FieldsPerRecord = -1
	table.LazyQuotes = true
	records, err := table.ReadAll()
	if err != nil {
		return nil, fmt.Errorf("statistics of HAProxy: %w", err)
	}
	if len(records) == 0 {
		return nil, fmt.Errorf("statistics of HAProxy are empty")
	}
	columns := map[string]int{}
	for i, name := range records[0] {
		columns[name] = i
	}
	for _, name := range []string{"status", "check_status", "slim"} {
		if _, ok := columns[name]; !ok {
			return nil, fmt.Errorf("statistics of HAProxy have no column %s", name)
		}
	}
	status, check, limit := columns["status"], columns["check_status"], columns["slim"]
	var lines []line
	for _, fields := range records[1:] {
		if len(fields) > max(status, check, limit) && ownName.MatchString(fields[0]) && ownName.MatchString(fields[1]) {
			lines = append(lines, line{state{fields[1], fields[status], fields[check]}, fields[0], fields[limit]})
		}
	}
	return lines, nil
}

// ask returns a page of the statistics. Whether it comes over TLS depends on the configuration
// that is there, which may be older than the inventory.
func (r *Role) ask(ctx context.Context, o modules.Reader, path string) ([]byte, error) {
	present, _ := modules.Now(o) // in check mode, HAProxy does not get another configuration
	text, err := present.ReadFile(ctx, configPath, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	address := runner.HTTP(r.asked(), r.StatisticsPort)
	request := modules.Request{User: r.StatisticsUser, Password: r.password(text)}
	if secured.Match(text) {
		address.Scheme = "https"
		request.TLS = modules.TLS{Authority: pki.AuthorityPath, Certificate: pki.CertificatePath(Name),
			Key: pki.KeyPath(Name), Name: own}
	}
	request.URL = address.URL(path)
	answer, err := o.Get(ctx, request)
	if err != nil {
		return nil, err
	}
	if answer.Status != 200 {
		return nil, fmt.Errorf("%s answers with status %d", request.URL, answer.Status)
	}
	return answer.Body, nil
}

// asked is the address at which pgrun asks the HAProxy of its own host.
func (r *Role) asked() netip.Addr {
	if len(r.Bind) == 0 || r.Bind[0] == "*" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	address, _ := netip.ParseAddr(r.Bind[0]) // Validate reports what is none
	return address.Unmap()
}

// The lines of the configuration that tell how to ask for the statistics. No other port speaks
// TLS.
var (
	secured = regexp.MustCompile(`(?m)^ *bind \S+ ssl `)
	written = regexp.MustCompile(`(?m)^ *user \S+ insecure-password '(.*)'$`)
)

// password returns that of the statistics. A run that only looks does not know it, and finds it
// where HAProxy does.
func (r *Role) password(configuration []byte) string {
	if known := r.StatisticsPassword.Reveal(); known != "" {
		return known
	}
	if found := written.FindSubmatch(configuration); found != nil {
		return string(found[1])
	}
	return ""
}

type frontend struct {
	name  string
	limit int
}

func (p page) frontends() []frontend {
	var list []frontend
	for _, l := range p.Listens {
		list = append(list, frontend{l.Name, p.MaxConnections})
	}
	return append(list, frontend{statistics, p.StatisticsMost})
}

// reopen reloads an HAProxy of which somebody stopped a frontend, or limited its
// connections, at its socket: one that was shut down cannot be enabled, and only
// a new process has it. Where the configuration is to be loaded anyway, that is
// enough.
func (r *Role) reopen(s service.Service, content page) modules.Func {
	return modules.Func{Name: "frontends", Find: func(ctx context.Context, o modules.Reader) (*modules.Change, error) {
		wrong, err := r.notOpen(ctx, o, content)
		if err != nil {
			if wrong, err = shut(ctx, o, err); err != nil {
				return nil, err
			}
		}
		if wrong == "" {
			return nil, nil
		}
		if stale, _, err := s.Running().Stale(ctx, o); err != nil || len(stale) > 0 {
			return nil, err
		}
		return &modules.Change{
			Summary: wrong,
			Apply:   func(ctx context.Context, h modules.Host) error { return h.Job(ctx, unit, "reload") },
		}, nil
	}}
}

// shut says that the page of an HAProxy that runs does not answer; "" where none
// runs.
func shut(ctx context.Context, o modules.Reader, silent error) (string, error) {
	known, err := o.Unit(ctx, unit)
	if err != nil || known.ActiveState != "active" {
		return "", err
	}
	return fmt.Sprintf("frontend %s is not open (%v)", statistics, silent), nil
}

// open waits until the statistics page answers with this password, and every
// frontend is open: until the reloaded process serves.
func (r *Role) open(content page) modules.Until {
	return modules.Until{
		Name: "every frontend is open",
		Met: func(ctx context.Context, o modules.Reader) (string, error) {
			return r.notOpen(ctx, o, content)
		},
	}
}

// notOpen returns "" when every frontend takes the connections that the
// configuration lets it take.
func (r *Role) notOpen(ctx context.Context, o modules.Reader, content page) (string, error) {
	text, err := r.ask(ctx, o, "/;csv")
	if err != nil {
		return "", err
	}
	lines, err := statisticsLines(text)
	if err != nil {
		return "", err
	}
	known := map[string]line{}
	for _, l := range lines {
		if l.server == "FRONTEND" {
			known[l.proxy] = l
		}
	}
	var wrong []string
	for _, f := range content.frontends() {
		l, ok := known[f.name]
		switch {
		case !ok:
			wrong = append(wrong, fmt.Sprintf("frontend %s is not open", f.name))
		case l.status != "OPEN":
			wrong = append(wrong, fmt.Sprintf("frontend %s is not open (%s)", f.name, l.status))
		case l.limit != strconv.Itoa(f.limit):
			wrong = append(wrong, fmt.Sprintf("frontend %s takes %s connections, not %d", f.name, l.limit, f.limit))
		}
	}
	return strings.Join(wrong, ", "), nil
}
