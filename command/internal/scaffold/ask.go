package scaffold

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// prompter asks the user questions, one per line.
type prompter struct {
	in  *bufio.Reader
	out io.Writer
	err error // first error; no more questions are asked after it

	validate func(text []byte) error
}

// ask returns the answer, or the default for an empty line.
func (q *prompter) ask(question, fallback string) string {
	if q.err != nil {
		return ""
	}
	if fallback != "" {
		question += " [" + fallback + "]"
	}
	fmt.Fprintf(q.out, "%s: ", question)
	answer, err := q.in.ReadString('\n')
	if err != nil {
		q.err = usagef("nothing was written: %w", err)
	}
	if answer = strings.TrimSpace(answer); answer == "" {
		return fallback
	}
	return answer
}

// explain prints what the user must know for the next question.
func (q *prompter) explain(text string) {
	if q.err == nil {
		fmt.Fprintf(q.out, "\n%s\n", text)
	}
}

// flagPrefix matches the flag that an error names. Who answers a question has typed none.
var flagPrefix = regexp.MustCompile(`^--[a-z-]+:? `)

// askUntilValid repeats a question until check accepts the answer, or the input ends.
func (q *prompter) askUntilValid(question, fallback string, check func(answer string) error) string {
	for {
		answer := q.ask(question, fallback)
		if q.err != nil {
			return ""
		}
		err := check(answer)
		if err == nil {
			return answer
		}
		fmt.Fprintf(q.out, "  invalid answer: %s\n", describeInvalid(err))
	}
}

// describeInvalid omits the flag, or the position in an inventory that is not written yet.
func describeInvalid(err error) string {
	if invalid, ok := errors.AsType[*config.Error](err); ok {
		return invalid.Problems[0].Path + ": " + invalid.Problems[0].Message
	}
	return flagPrefix.ReplaceAllString(err.Error(), "")
}

// askTopology lists the topologies, and returns the chosen one.
func (q *prompter) askTopology() (*topology, error) {
	known := map[string]*topology{}
	for _, name := range Topologies() {
		t, err := openTopology(name)
		if err != nil {
			return nil, err
		}
		known[name] = t
		fmt.Fprintf(q.out, "  %-13s %d hosts  %s\n%16s%s\n", name, len(t.hosts), t.summary(), "", t.describeHosts())
	}
	name := q.askUntilValid("Topology", "reference", func(answer string) error {
		if known[answer] == nil {
			return usagef("choose one of %s; for EC2, see pgrun init --help", strings.Join(Topologies(), ", "))
		}
		return nil
	})
	return known[name], q.err
}

// Ask prompts for the values that `pgrun init` needs. Accepting every default gives the example cluster of the default
// topology. With hasSource, the databases come from a running server. validate checks an inventory as site.yml would.
func Ask(in io.Reader, out io.Writer, hasSource bool, validate func(text []byte) error) (Cluster, error) {
	q := &prompter{in: bufio.NewReader(in), out: out, validate: validate}
	t, err := q.askTopology()
	if err != nil {
		return Cluster{}, err
	}
	wanted := Cluster{Topology: t.name}
	var hosts []newHost
	wanted.Hosts = q.askUntilValid("Addresses of "+t.hostNames(), t.hostAddresses(), func(answer string) (err error) {
		if hosts, err = t.assignHosts(answer); err != nil {
			return err
		}
		return checkDistinct(hosts)
	})
	free, backupHost := t.shared, "10.0.0.51"
	if wanted.Hosts != t.hostAddresses() {
		free, backupHost = "", "" // no further address is known in the user's network
	}
	if t.shared != "" {
		q.explain("Most clouds do not route a virtual IP. On cloud hosts, answer none: clients then name all balancers.")
		wanted.Address = q.askUntilValid("A free address, for the balancers to share", free, func(answer string) error {
			return checkFree(answer, hosts)
		})
	}
	wanted.Networks = q.askUntilValid("Networks of your clients", networksOf(hosts), checkNetworks)
	q.explain("pgrun logs in by SSH, and uses sudo. Ubuntu's cloud images have the user ubuntu, Debian's admin or debian.")
	wanted.User = q.ask("User to log in as", "admin")
	if q.err != nil {
		return wanted, q.err
	}
	if err := q.checkCluster(wanted); err != nil { // no later answer could correct it
		return wanted, err
	}
	q.askField(&wanted, &wanted.Key, "Private key file (empty for your SSH agent and ~/.ssh)", "")
	q.askField(&wanted, &wanted.Name, "Name of the cluster, which cannot change later", "main")
	if !hasSource {
		q.askField(&wanted, &wanted.Database, "Name of the application's database", "app")
	}
	if !t.hasBackupHost() {
		q.askBackup(&wanted, backupHost)
	}
	fmt.Fprintln(out)
	return wanted, q.err
}

func (q *prompter) checkCluster(wanted Cluster) error {
	text, err := wanted.Inventory("")
	if err != nil {
		return err
	}
	return q.validate(text)
}

// askField asks for a field of wanted until the inventory is valid with it.
func (q *prompter) askField(wanted *Cluster, field *string, question, fallback string) {
	*field = q.askUntilValid(question, fallback, func(answer string) error {
		*field = answer
		return q.checkCluster(*wanted)
	})
}

// askBackup asks for the repository. An empty answer never means none.
func (q *prompter) askBackup(wanted *Cluster, fallback string) {
	q.explain("Only a backup brings back deleted data. Give the IP address of a further host, s3://BUCKET, or none.")
	q.askUntilValid("Where backups go", fallback, func(answer string) error {
		if answer == "" {
			return usagef("for a cluster without backups, answer none")
		}
		b := Backup{Target: answer}
		if b.isS3() {
			b.Region = q.ask("Region of the bucket", "us-east-1")
			b.Endpoint = q.ask("Endpoint of the storage", amazonEndpoint(b.Region))
		}
		wanted.Backup = b
		return q.checkCluster(*wanted)
	})
}

func checkDistinct(hosts []newHost) error {
	seen := map[netip.Addr]bool{}
	for _, h := range hosts {
		if seen[h.address] {
			return usagef("%s is listed twice: each host needs its own address", h.address)
		}
		seen[h.address] = true
	}
	return nil
}

// checkFree checks a virtual IP, which may have a prefix length.
func checkFree(answer string, hosts []newHost) error {
	if isNone(answer) {
		return nil
	}
	text, _, _ := strings.Cut(answer, "/")
	address, err := netip.ParseAddr(text)
	if err != nil {
		return usagef("%q is not an IP address: give an unused one in the balancers' network, or none", answer)
	}
	for _, h := range hosts {
		if h.address == address {
			return usagef("%s is the address of %s: give an unused one in the balancers' network", address, h.name)
		}
	}
	return nil
}

func checkNetworks(answer string) error {
	for network := range strings.SplitSeq(answer, ",") {
		if _, err := netip.ParsePrefix(strings.TrimSpace(network)); err != nil {
			return usagef("%q is not a network: write one like 10.0.0.0/16, or several with commas", network)
		}
	}
	return nil
}
