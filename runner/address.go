package runner

import (
	"fmt"
	"net/netip"
	"net/url"
)

// Address is the HTTP address of a service. Its string form is a URL without a path: http://10.0.0.11:2379.
type Address struct {
	Scheme string // http or https
	Host   netip.AddrPort
}

// HTTP returns an address without TLS.
func HTTP(ip netip.Addr, port int) Address {
	return Address{Scheme: "http", Host: netip.AddrPortFrom(ip, uint16(port))}
}

// IsValid reports whether the address is known.
func (a Address) IsValid() bool { return a.Host.IsValid() }

// Port returns the TCP port.
func (a Address) Port() int { return int(a.Host.Port()) }

// URL returns the URL of a path, which begins with a slash.
func (a Address) URL(path string) string { return a.String() + path }

// String returns the URL without a path; "" for the zero address.
func (a Address) String() string {
	if !a.IsValid() {
		return ""
	}
	return a.Scheme + "://" + a.Host.String()
}

// MarshalText writes the URL.
func (a Address) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText parses the URL. It accepts only an IP address and a port.
func (a *Address) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		*a = Address{}
		return nil
	}
	parsed, err := ParseAddress(string(text))
	if err == nil {
		*a = parsed
	}
	return err
}

// ParseAddress reads a URL that has an IP address, a port and nothing else: no
// user, no path and no zone.
func ParseAddress(text string) (Address, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.Fragment != "" {
		return Address{}, fmt.Errorf("%q is not a service address: use the form http://10.0.0.11:2379", text)
	}
	host, err := netip.ParseAddrPort(u.Host)
	if err != nil || host.Addr().Zone() != "" {
		return Address{}, fmt.Errorf("%q does not contain an IP address and a port", text)
	}
	return Address{Scheme: u.Scheme, Host: host}, nil
}
