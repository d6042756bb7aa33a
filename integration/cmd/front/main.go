//go:build linux

// Command front serves the lab's simulated AWS. Package cloud starts it on the host aws, where it runs as long as the
// lab.
package main

import (
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"

	"github.com/pgrun/pgrun/integration/cloud/front"
	"golang.org/x/sys/unix"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "front:", err)
		os.Exit(1) // no cleanup is needed
	}
}

func run() error {
	api := flag.String("api", "", "address and port of the API")
	metadata := flag.String("metadata", "", "address and port of the metadata service")
	moto := flag.String("moto", "", "address and port of moto")
	device := flag.String("tun", "", "the TUN device that packets between regions are routed to")
	delay := flag.Duration("delay", 0, "delay of each packet between regions")
	flag.Parse()
	tun, err := openTUN(*device)
	if err != nil {
		return fmt.Errorf("TUN device %q: %w", *device, err)
	}
	server, ended := front.New(&url.URL{Scheme: "http", Host: *moto}), make(chan error)
	go func() { ended <- server.Route(tun, *delay) }()
	go func() { ended <- http.ListenAndServe(*metadata, http.HandlerFunc(server.Metadata)) }()
	go func() { ended <- http.ListenAndServe(*api, server.API()) }()
	return <-ended
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
}
