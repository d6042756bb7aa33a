package statuspage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
)

// Sizes in the drawing's units, which are pixels at full size.
const (
	boxWidth    = 204
	narrowWidth = 340
	lineHeight  = 17
	spacing     = 16
	tierGap     = 34
	letterWidth = 7 // on average
	maxColumns  = 7 // more would be too small to read
)

// Drawing is one arrangement of a cluster's boxes.
type Drawing struct {
	Class         string // when it is shown
	Width, Height int
	Sites, Boxes  []Box
	Edges         []Edge
}

// Box is a rectangle with text.
type Box struct {
	X, Y, Width, Height int
	Class, Name, Kind   string
	Lines               []Line
}

// Line is a line of text within a box.
type Line struct {
	Y       int
	Text    string
	IsFault bool
}

// Edge is an arrow.
type Edge struct{ Class, Path string }

// Draw returns a drawing for wide screens and paper, and one for phones.
func (c *Cluster) Draw() []Drawing {
	nodes := c.listNodes()
	wide, narrow := drawWide(nodes), drawNarrow(nodes)
	if wide.Width > maxColumns*(boxWidth+3*spacing) {
		narrow.Class = "always"
		return []Drawing{narrow}
	}
	return []Drawing{wide, narrow}
}

func (n node) toBox(x, y, width int) Box {
	letters := (width - 14) / letterWidth
	b := Box{X: x, Y: y, Width: width, Height: 30, Name: n.name, Kind: n.kind}
	add := func(text string, isFault bool) {
		for part := range slices.Chunk([]rune(text), letters) {
			b.Lines = append(b.Lines, Line{b.Height + 8, string(part), isFault})
			b.Height += lineHeight
		}
	}
	if name, bold := []rune(n.name), letters*3/4; len(name)*4/3+len(n.kind)+1 > letters {
		b.Name, b.Kind = string(name[:min(len(name), bold)]), ""
		add(strings.TrimPrefix(n.name, b.Name), false)
		add(n.kind, false)
	}
	for _, text := range n.faults {
		add("✕ "+text, true)
	}
	for _, text := range n.lines {
		add(text, false)
	}
	switch {
	case len(n.faults) > 0:
		b.Class = "broken"
	case n.isSkipped:
		b.Class = "skipped"
	case n.tier == tierLeader:
		b.Class = "leader"
	}
	return b
}

// listCell returns the indexes of the nodes of one tier at one site.
func listCell(nodes []node, site string, at tier) (cell []int) {
	for i, n := range nodes {
		if n.site == site && n.tier == at {
			cell = append(cell, i)
		}
	}
	return cell
}

// placeSites returns a column for each site, and a last one without a name for what has no site.
func placeSites(nodes []node) (sites []Box) {
	var names []string
	for _, n := range nodes {
		if n.site != "" {
			names = lists.AppendNew(names, n.site)
		}
	}
	x := 0
	for _, name := range append(names, "") {
		columns := 0
		for at := range tierSupport + 1 {
			columns = max(columns, len(listCell(nodes, name, at)))
		}
		if width := columns*(boxWidth+spacing) + spacing; columns > 0 {
			sites, x = append(sites, Box{X: x, Width: width, Name: name}), x+width+spacing
		}
	}
	return sites
}

// drawWide has a row for each tier, and a column for each site.
func drawWide(nodes []node) Drawing {
	d, y := Drawing{Class: "wide", Sites: placeSites(nodes), Boxes: make([]Box, len(nodes))}, 4
	if len(d.Sites) > 0 && d.Sites[0].Name != "" {
		y = tierGap
	}
	for at := range tierSupport + 1 {
		next := y
		for _, site := range d.Sites {
			cell := listCell(nodes, site.Name, at)
			left := site.X + (site.Width-len(cell)*(boxWidth+spacing)+spacing)/2
			for column, i := range cell {
				d.Boxes[i] = nodes[i].toBox(left+column*(boxWidth+spacing), y, boxWidth)
				next = max(next, y+d.Boxes[i].Height+tierGap)
			}
			d.Width = site.X + site.Width
		}
		y = next
	}
	d.Height = y - tierGap + spacing
	d.connectBoxes(nodes, func(from, to Box) string {
		x1, x2 := from.X+boxWidth/2, to.X+boxWidth/2
		lean := max(-boxWidth/3, min((x2-x1)/4, boxWidth/3)) // keeps the arrows apart
		return fmt.Sprintf("M%d %dC%[1]d %[3]d %[4]d %[5]d %[4]d %[6]d", x1+lean, from.Y+from.Height, to.Y-8, x2-lean,
			to.Y-tierGap+4, to.Y-2)
	})
	return d
}

// drawNarrow has the boxes below each other, with the arrows at the side.
func drawNarrow(nodes []node) Drawing {
	const gutter = 34
	d := Drawing{Class: "narrow", Width: narrowWidth, Height: 2}
	for i, n := range nodes {
		if i > 0 && nodes[i-1].tier != n.tier {
			d.Height += 10
		}
		if n.site != "" {
			n.kind += " at " + n.site
		}
		box := n.toBox(gutter, d.Height, narrowWidth-gutter-2)
		d.Boxes, d.Height = append(d.Boxes, box), d.Height+box.Height+6
	}
	d.connectBoxes(nodes, func(from, to Box) string {
		lane := 4 + 11*(nodes[slices.IndexFunc(d.Boxes, func(b Box) bool { return b.Y == from.Y })].tier%2)
		return fmt.Sprintf("M%d %dH%dV%dH%d", gutter, from.Y+from.Height-9, lane, to.Y+13, gutter-2)
	})
	return d
}

func (d *Drawing) connectBoxes(nodes []node, route func(from, to Box) string) {
	for i, child := range nodes {
		for j, parent := range nodes {
			if parent.tier == child.tier-1 && slices.Contains(child.parents, parent.name) {
				d.Edges = append(d.Edges, Edge{child.edge, route(d.Boxes[j], d.Boxes[i])})
			}
		}
	}
}
