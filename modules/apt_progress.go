package modules

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// aptPartial has the packages that are being downloaded.
const aptPartial = "/var/cache/apt/archives/partial"

// follow tells the operator how far apt is, until stop is called. It reads apt's
// output, since systemd-run cannot open the file that the option APT::Status-Fd
// needs.
func follow(ctx context.Context, r Reader) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if text, err := r.ReadFile(ctx, aptLog, MaxFile); err == nil {
				Status(ctx, "%s", progress(string(text), arriving(ctx, r)))
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// arriving returns how much is there of the packages that are being downloaded.
func arriving(ctx context.Context, r Reader) float64 {
	names, err := r.ReadDir(ctx, aptPartial)
	if err != nil {
		return 0
	}
	sum := 0.0
	for _, name := range names {
		if stat, err := r.Lstat(ctx, aptPartial+"/"+name); err == nil {
			sum += float64(stat.Size)
		}
	}
	return sum
}

// progress returns how much is downloaded or installed, in steps of 10 % so that hosts
// that are nearly equal share a line; "" when apt has not begun.
func progress(log string, arriving float64) string {
	var need, got, last float64 // bytes
	packages, done := 0, 0
	for line := range strings.Lines(log) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case strings.HasPrefix(rest, "upgraded, "):
			var upgraded, added int
			if n, _ := fmt.Sscanf(line, "%d upgraded, %d newly installed", &upgraded, &added); n == 2 {
				packages = upgraded + added
			}
		case first == "Need":
			size, _, _ := strings.Cut(strings.TrimPrefix(rest, "to get "), "/") // "1 MB/2 MB" is what is missing, and all
			need = bytesOf(size)
		case strings.HasPrefix(first, "Get:"):
			got += last // apt writes the line when a download begins
			last = bytesOf(rest[strings.LastIndexByte(rest, '[')+1:])
		case first == "Unpacking", first == "Setting" && strings.HasPrefix(rest, "up "):
			done++
		}
	}
	switch {
	case done > 0 && packages > 0:
		return fmt.Sprintf("%d %% installed", tens(float64(done), float64(2*packages)))
	case last > 0 && need > 0:
		return fmt.Sprintf("%d %% downloaded", tens(got+min(arriving, last), need))
	}
	return ""
}

// bytesOf reads a size as apt writes it: "13.8 MB".
func bytesOf(size string) float64 {
	number, unit, _ := strings.Cut(size, " ")
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0
	}
	switch unit[:min(1, len(unit))] {
	case "k":
		return n * 1e3
	case "M":
		return n * 1e6
	case "G":
		return n * 1e9
	}
	return n
}

// tens returns a part of a whole in per cent, rounded down to tens.
func tens(part, whole float64) int { return min(int(part/whole*10), 10) * 10 }
