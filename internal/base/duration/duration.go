// Package duration has the forms in which pgrun prints a duration.
package duration

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Rounded formats an estimate or an age: "40 s", "12 min", "5 h 03 min".
func Rounded(d time.Duration) string {
	minutes := int(d.Round(time.Minute).Minutes())
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", math.Ceil(d.Seconds()))
	case minutes < 120:
		return fmt.Sprintf("%d min", minutes)
	}
	return fmt.Sprintf("%d h %02d min", minutes/60, minutes%60)
}

// Measured formats how long something took: "0.4 s", "40 s", "12 min 05 s", "5 h 03 min".
func Measured(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d >= 2*time.Hour:
		return Rounded(d)
	}
	return fmt.Sprintf("%d min %02d s", int(d.Minutes()), int(d.Seconds())%60)
}

// Long formats a span that may be days long: "40 s", "45 min", "26 h 0 min", "2 days 2 h".
func Long(d time.Duration) string {
	hours := int(d.Hours())
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case hours == 0:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case hours < 48:
		return fmt.Sprintf("%d h %d min", hours, int(d.Minutes())%60)
	}
	return fmt.Sprintf("%d days %d h", hours/24, hours%24)
}

// Setting formats a duration as in an inventory: "1h", not "1h0m0s".
func Setting(d time.Duration) string {
	text := d.String()
	for _, end := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, end) {
			text = text[:len(text)-2]
		}
	}
	return text
}
