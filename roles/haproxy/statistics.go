package haproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

const oneWriter = "the writes port routes to one server"

// explainNoWriter returns "" if HAProxy sends writes to exactly one server, and otherwise describes the problem. It
// returns an error for a problem that will not resolve by itself.
func (r *Role) explainNoWriter(ctx context.Context, o modules.Reader, v *runner.View) (string, error) {
	text, err := r.fetchStats(ctx, o, "/;csv")
	if err != nil {
		return "", err
	}
	states, err := serverStates(text, writes)
	if err != nil {
		return "", err
	}
	missing := whyNotOneUp(states)
	if missing == "" || rest.Standby(ctx, o, v) {
		return "", nil
	}
	return missing, checkLeaderRoutable(ctx, o, v, states)
}

// whyNotOneUp returns "" if HAProxy's health checks show exactly one server up, and otherwise describes the problem.
func whyNotOneUp(states []serverState) string {
	var up int
	var entries, unchecked []string
	for _, s := range states {
		if s.isUp() {
			up++
		}
		// After a start, HAProxy counts a server as up until its first check. Disabled servers are never checked.
		if !s.isChecked() && !s.isDisabled() {
			unchecked = append(unchecked, s.server)
		}
		entries = append(entries, s.server+" "+s.status)
	}
	switch {
	case len(unchecked) > 0:
		return "HAProxy has not checked " + strings.Join(unchecked, ", ") + " since it started"
	case up != 1:
		return fmt.Sprintf("%d servers of the writes port are up, not 1 (%s)", up, strings.Join(entries, ", "))
	}
	return ""
}

// serverState is a server's row in the statistics.
type serverState struct{ server, status, check string }

// isUp reports whether HAProxy routes clients to the server. Its status is then "UP", or for example "UP 1/3" if its
// checks have begun to fail.
func (s serverState) isUp() bool { return s.status == "UP" || strings.HasPrefix(s.status, "UP ") }

// isChecked reports whether HAProxy has checked the server since it started. INI means never checked, and an asterisk
// marks a check in progress.
func (s serverState) isChecked() bool {
	return s.check != "" && s.check != "INI" && s.check != "UNK" && s.check != "* INI"
}

func serverStates(text []byte, proxy string) ([]serverState, error) {
	lines, err := statisticsLines(text)
	if err != nil {
		return nil, err
	}
	var states []serverState
	for _, l := range lines {
		if l.proxy == proxy && l.server != "FRONTEND" && l.server != "BACKEND" {
			states = append(states, l.serverState)
		}
	}
	return states, nil
}

type statsRow struct {
	serverState
	proxy, limit     string
	sessions, queued int
}

// readCount returns the number in a row's column, or 0 if it has none.
func readCount(header, fields []string, column string) (n int) {
	if i := slices.Index(header, column); i >= 0 && i < len(fields) {
		n, _ = strconv.Atoi(fields[i])
	}
	return n
}

// safeName matches the names that pgrun gives proxies and servers. Others are skipped, because names end up in commands
// shown in messages.
var safeName = regexp.MustCompile(`^[A-Za-z0-9._:-]+$`)

func statisticsLines(text []byte) ([]statsRow, error) {
	table := csv.NewReader(bytes.NewReader(bytes.TrimPrefix(text, []byte("# "))))
	table.FieldsPerRecord = -1
	table.LazyQuotes = true
	records, err := table.ReadAll()
	if err != nil {
		return nil, fmt.Errorf("cannot parse the statistics of HAProxy: %w", err)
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
	var lines []statsRow
	for _, fields := range records[1:] {
		if len(fields) > max(status, check, limit) && safeName.MatchString(fields[0]) && safeName.MatchString(fields[1]) {
			lines = append(lines, statsRow{
				serverState: serverState{fields[1], fields[status], fields[check]}, proxy: fields[0], limit: fields[limit],
				sessions: readCount(records[0], fields, "scur"), queued: readCount(records[0], fields, "qcur"),
			})
		}
	}
	return withoutIdleBackups(withPatroniChecks(lines)), nil
}

// withoutIdleBackups drops the rows of the backup servers NAME:stale while a replica streams. They are up, but get no
// clients.
func withoutIdleBackups(rows []statsRow) []statsRow {
	streams := slices.ContainsFunc(rows, func(r statsRow) bool {
		isReplica := r.server != "BACKEND" && !strings.Contains(r.server, ":")
		return (r.proxy == "replicas" || r.proxy == "asynchronous") && isReplica && r.isUp()
	})
	return slices.DeleteFunc(rows, func(r statsRow) bool { return streams && strings.HasSuffix(r.server, ":stale") })
}

// fetchStats returns a statistics page. It uses TLS if HAProxy's configuration file enables TLS. It does not rely on
// the inventory, which may not have been applied yet.
func (r *Role) fetchStats(ctx context.Context, o modules.Reader, path string) ([]byte, error) {
	return r.fetchStatsAs(ctx, o, path, r.StatisticsPassword.Reveal())
}

// fetchStatsAs is like fetchStats. Without a password, as in a read-only run, it takes that of HAProxy's configuration.
func (r *Role) fetchStatsAs(ctx context.Context, o modules.Reader, path, password string) ([]byte, error) {
	present, _ := checkmode.Now(o) // in check mode, HAProxy keeps its current configuration
	text, err := present.ReadFile(ctx, configPath, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	address := runner.HTTP(r.localAddress(), r.StatisticsPort)
	request := modules.Request{User: r.StatisticsUser, Password: cmp.Or(password, findStatsPassword(text))}
	if tlsBindLine.Match(text) {
		address.Scheme = "https"
		request.TLS = modules.TLS{Authority: pki.AuthorityPath, Certificate: pki.CertificatePath(Name),
			Key: pki.KeyPath(Name), Name: statsCertName}
	}
	request.URL = address.URL(path)
	answer, err := o.Get(ctx, request)
	if err != nil {
		return nil, err
	}
	if answer.Status == 401 {
		return nil, explainRejectedLogin()
	}
	if answer.Status != 200 {
		return nil, fmt.Errorf("%s returned status %d", request.URL, answer.Status)
	}
	return answer.Body, nil
}

// localAddress returns the address at which pgrun queries this host's HAProxy.
func (r *Role) localAddress() netip.Addr {
	if len(r.Bind) == 0 || r.Bind[0] == "*" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	address, _ := netip.ParseAddr(r.Bind[0]) // Validate reports an invalid address
	return address.Unmap()
}

// These match the configuration lines that determine how to query the statistics. No other port uses TLS.
var (
	tlsBindLine  = regexp.MustCompile(`(?m)^ *bind \S+ ssl `)
	passwordLine = regexp.MustCompile(`(?m)^ *user \S+ insecure-password '(.*)'$`)
)

func findStatsPassword(configuration []byte) string {
	if found := passwordLine.FindSubmatch(configuration); found != nil {
		return string(found[1])
	}
	return ""
}

type frontend struct {
	name  string
	limit int
}

func (p templateData) listFrontends() []frontend {
	list := lists.Map(p.Listens, func(l listener) frontend { return frontend{l.Name, p.MaxConnections} })
	return append(list, frontend{statistics, p.StatisticsMost})
}

// reopenStep returns a step that reloads HAProxy if an operator has stopped a frontend or lowered its connection limit.
func (r *Role) reopenStep(t *runner.Target, s service.Service, content templateData) modules.Func {
	return modules.Func{Name: "frontends", Find: func(ctx context.Context, o modules.Reader) (*modules.Change, error) {
		wrong, err := r.whyNotOpen(ctx, o, content)
		if err != nil {
			if wrong, err = explainStatsDown(ctx, o, err); err != nil {
				return nil, err
			}
		}
		if wrong == "" {
			return nil, nil
		}
		// Do nothing if a reload is pending anyway.
		if stale, _, err := s.Running().Stale(ctx, o); err != nil || len(stale) > 0 {
			return nil, err
		}
		// Only a new process can re-enable a frontend that was shut down through the admin socket.
		return &modules.Change{
			Label:   modules.VerbReload.Of(unit).Because(wrong),
			Summary: wrong,
			Apply: func(ctx context.Context, h modules.Host) error {
				return s.Proof.ReloadVerified(ctx, t, h, s.Title, s.Running())
			},
		}, nil
	}}
}

// explainStatsDown describes a running HAProxy whose statistics page does not respond. It returns "" if HAProxy is not
// running.
func explainStatsDown(ctx context.Context, o modules.Reader, cause error) (string, error) {
	known, err := o.Unit(ctx, unit)
	if err != nil || known.ActiveState != "active" {
		return "", err
	}
	return fmt.Sprintf("frontend %s is not open (%v)", statistics, cause), nil
}

// untilOpen waits until the reloaded process is serving: the statistics page accepts the current password, and every
// frontend is open.
//
// Bounded: HAProxy reloads without the database.
func (r *Role) untilOpen(content templateData) modules.Until {
	return modules.Until{
		Name: "every frontend is open",
		Met: func(ctx context.Context, o modules.Reader) (string, error) {
			return r.whyNotOpen(ctx, o, content)
		},
	}
}

// whyNotOpen returns "" if every frontend is open and has its configured connection limit.
func (r *Role) whyNotOpen(ctx context.Context, o modules.Reader, content templateData) (string, error) {
	text, err := r.fetchStats(ctx, o, "/;csv")
	if err != nil {
		return "", err
	}
	lines, err := statisticsLines(text)
	if err != nil {
		return "", err
	}
	known := map[string]statsRow{}
	for _, l := range lines {
		if l.server == "FRONTEND" {
			known[l.proxy] = l
		}
	}
	var wrong []string
	for _, f := range content.listFrontends() {
		l, ok := known[f.name]
		switch {
		case !ok:
			wrong = append(wrong, fmt.Sprintf("frontend %s is not open", f.name))
		case l.status != "OPEN":
			wrong = append(wrong, fmt.Sprintf("frontend %s is not open (%s)", f.name, l.status))
		case l.limit != strconv.Itoa(f.limit):
			wrong = append(wrong, fmt.Sprintf("frontend %s allows %s connections, not %d", f.name, l.limit, f.limit))
		}
	}
	return strings.Join(wrong, ", "), nil
}
