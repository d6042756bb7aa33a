package scaffold

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// prompter asks the user questions, one per line.
type prompter struct {
	in  *bufio.Reader
	out io.Writer
	err error // first error; no more questions are asked after it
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
		q.err = usagef("nothing was written: %v", err)
	}
	if answer = strings.TrimSpace(answer); answer == "" {
		return fallback
	}
	return answer
}

// flagPrefix matches the flag that an error names. Who answers a question has typed none.
var flagPrefix = regexp.MustCompile(`^--[a-z]+:? `)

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
		fmt.Fprintf(q.out, "  invalid answer: %s\n", flagPrefix.ReplaceAllString(err.Error(), ""))
	}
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
		fmt.Fprintf(q.out, "  %-13s %d hosts  %s\n%16s%s%s\n", name, len(t.hosts), t.summary(), "", t.describeHosts(),
			t.noteMissingBackups())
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
// topology.
func Ask(in io.Reader, out io.Writer) (Cluster, error) {
	q := &prompter{in: bufio.NewReader(in), out: out}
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
	if t.shared != "" {
		free := t.shared
		if wanted.Hosts != t.hostAddresses() {
			free = "" // no free address is known in the user's network
		}
		wanted.Address = q.askUntilValid("A free address, for the balancers to share", free, func(answer string) error {
			return checkFree(answer, hosts)
		})
	}
	wanted.Networks = q.askUntilValid("Networks of your clients", networksOf(hosts), checkNetworks)
	wanted.User = q.ask("User to log in as", "admin")
	if q.err == nil { // a further question would hang scripts that type the answers
		fmt.Fprintln(out, "The cluster's name is main. It cannot change later, so edit cluster.name before the first run.")
	}
	return wanted, q.err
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
	text, _, _ := strings.Cut(answer, "/")
	address, err := netip.ParseAddr(text)
	if err != nil {
		return usagef("%q is not an IP address: give an unused one in the balancers' network", answer)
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
