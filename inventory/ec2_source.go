package inventory

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"gopkg.in/yaml.v3"
)

// ec2Timeout is how long to wait for EC2 when a cached answer is available as a fallback.
const ec2Timeout = 9 * time.Second

// ec2Source is the source of an aws_ec2 file.
type ec2Source struct {
	path    string
	root    *yaml.Node
	lookup  *roster.Lookup // nil: every region must be listed
	outages *aws.Outages

	placeholders []Placeholder
}

func (s ec2Source) Read(ctx context.Context, listing Listing, files *config.Files, p *config.Problems) Yield {
	f := &ec2File{files: files, problems: &config.Problems{}}
	f.decodeKeys(s.root)
	y := Yield{Dynamic: true, Regions: f.regions, Login: Login{Profile: f.Profile, RoleARN: f.RoleARN}}
	var regions []ec2Region
	if f.problems.Count() == 0 && listing != Unlisted {
		regions = f.listRegions(ctx, s, listing)
		y.Regions = f.regions
	} else if len(s.placeholders) > 0 {
		regions = f.listPlaceholders(s.placeholders)
	}
	if f.problems.Count() == 0 {
		y.Stale = slices.ContainsFunc(regions, func(r ec2Region) bool { return r.stale })
		y.Groups, y.Machines = f.buildGroups(f.selectHosts(regions, listing))
	}
	if f.problems.Count() > 0 {
		y.Groups = nil
	} else if len(y.Machines) == 0 && listing != Unlisted && !s.lookup.HasGaps() {
		f.addWarning(f.Filters, "", "EC2 lists no instance for this file: check the \"regions\" and \"filters\" options, "+
			"and the AWS account")
	}
	p.Absorb(f.problems.Err())
	p.Absorb(&config.Error{Problems: f.problems.Warnings()})
	return y
}

// ec2Region is the result of listing one region.
type ec2Region struct {
	name string
	roster.Answer
	stale bool
	isGap bool // the answer, if there is one, comes from the surviving hosts
	err   error
}

// lister lists the instances in the regions of a file.
type lister struct {
	*ec2File
	source   ec2Source
	listing  Listing
	roster   roster.Roster
	cache    roster.Cache
	deadline time.Time // applies to calls that have a cached fallback
}

// listRegions queries all regions concurrently.
func (f *ec2File) listRegions(ctx context.Context, source ec2Source, listing Listing) []ec2Region {
	options := aws.Options{
		Profile: f.Profile, RoleARN: f.RoleARN, Region: append(slices.Clone(f.regions), f.Region)[0],
		Fallbacks: f.regions, Outages: source.outages,
	}
	l := lister{
		ec2File: f, source: source, listing: listing, roster: roster.Roster{Query: f.query, Name: f.validName},
		cache: roster.NewCache(source.path, options), deadline: time.Now().Add(ec2Timeout),
	}
	var err error
	if listing != Offline {
		l.roster.Session, err = aws.Open(ctx, options)
	}
	if err == nil && len(f.regions) == 0 {
		f.regions, err = l.allRegions(ctx)
	}
	if err != nil {
		f.addProblem(nil, "", "%v", err)
		return nil
	}
	regions := make([]ec2Region, len(f.regions))
	var wg sync.WaitGroup
	for at, name := range f.regions {
		wg.Go(func() { regions[at] = l.listRegion(ctx, name) })
	}
	wg.Wait()
	f.reportErrors(regions)
	return regions
}

// reportErrors reports each kind of failure once, because most are the same in all regions.
func (f *ec2File) reportErrors(regions []ec2Region) {
	reported := map[string]bool{}
	for _, r := range regions {
		switch code := aws.Code(r.err); {
		case r.err == nil, reported[code]:
		case errors.Is(r.err, aws.ErrNoCredentials):
			f.addProblem(nil, "", "%v", r.err)
			return
		default:
			f.addProblem(f.regionAt[r.name], "", "%v", r.err)
			reported[code] = true
		}
	}
}

func (l lister) allRegions(ctx context.Context) ([]string, error) {
	known := l.cache.Regions()
	if l.listing == Offline {
		return known, nil
	}
	if len(known) == 0 || l.listing == Current {
		return l.roster.Session.Regions(ctx, l.Region)
	}
	deadlineCtx, cancel := context.WithDeadline(ctx, l.deadline.Add(-ec2Timeout/2)) // leave time for listing the regions
	defer cancel()
	regions, err := l.roster.Session.Regions(deadlineCtx, l.Region)
	if roster.Outage(deadlineCtx, err) {
		l.addWarning(nil, "", "using the cached list of regions: %v", err)
		return known, nil
	}
	return regions, err
}

func (l lister) listRegion(ctx context.Context, name string) ec2Region {
	if l.listing == Current {
		answer, err := l.roster.Current(ctx, name)
		return ec2Region{name: name, Answer: answer, err: l.unlessSkipped(err, roster.Answer{})}
	}
	for _, gap := range l.source.lookup.Gaps() {
		if gap.Key == l.roster.Key(name) {
			return l.fillGap(gap)
		}
	}
	last, err := l.cache.Read(name)
	if err != nil {
		l.addWarning(nil, "", "the cached EC2 answer cannot be read, "+
			"so pgrun cannot detect instances that have dropped out of EC2's list: %v", err)
	}
	switch fits := l.roster.Fits(last); {
	case l.listing == Offline && fits:
		return ec2Region{name: name, Answer: last, stale: true}
	case l.listing == Offline:
		return ec2Region{name: name}
	}
	return l.queryRegion(ctx, name, last)
}

func (l lister) queryRegion(ctx context.Context, name string, last roster.Answer) ec2Region {
	fits, deadlineCtx := l.roster.Fits(last), ctx
	if fits {
		var cancel context.CancelFunc
		deadlineCtx, cancel = context.WithDeadline(ctx, l.deadline)
		defer cancel()
	} else if l.source.lookup != nil { // no deadline: a large account has many pages
		l.roster.Session = l.roster.Session.WithPatience(aws.ListTimeout)
	}
	answer, err := l.roster.Next(deadlineCtx, name, last)
	if aws.IsOutage(err) {
		l.source.outages.Add(aws.EC2(), name, err)
	}
	switch {
	case ctx.Err() != nil:
		return ec2Region{name: name, err: ctx.Err()}
	case fits && roster.Outage(deadlineCtx, err):
		l.addWarning(l.regionAt[name], "", "the hosts in %s come from the cached EC2 answer, which is %s old: %v",
			name, time.Since(last.Asked).Round(time.Second), err)
		return ec2Region{name: name, Answer: last, stale: true}
	case l.source.lookup != nil && aws.IsOutage(err):
		l.source.lookup.AddGap(l.roster.Key(name), err)
		return l.fillGap(roster.Gap{Key: l.roster.Key(name), Err: err})
	case err != nil:
		return ec2Region{name: name, err: l.unlessSkipped(err, last)}
	}
	l.source.lookup.AddAnswer(name, answer)
	if err := l.cache.Write(name, answer); err != nil {
		l.addWarning(nil, "", "EC2's answer cannot be cached: %v. Set XDG_CACHE_HOME to a writable directory; "+
			"pgrun needs the cache to work during EC2 outages and to detect missing instances", err)
	}
	return ec2Region{name: name, Answer: answer}
}

// fillGap returns a region that neither EC2 nor the cache could list, as far as the surviving hosts remember it.
func (l lister) fillGap(gap roster.Gap) ec2Region {
	answer := l.roster.MergeCopies(gap)
	if len(gap.Copies) == 0 {
		l.addWarning(l.regionAt[gap.Region], "", "the hosts in %s are left out, because EC2 cannot list them: %v",
			gap.Region, gap.Err)
	} else {
		l.addWarning(l.regionAt[gap.Region], "", "the hosts in %s count as unreachable. They come from the other hosts' "+
			"copy of EC2's answer, which is %s old: %v", gap.Region, time.Since(answer.Asked).Round(time.Second), gap.Err)
	}
	return ec2Region{name: gap.Region, Answer: answer, stale: true, isGap: true}
}

// unlessSkipped returns err, or nil if the region can be skipped with a warning. A region is skipped if access was
// denied, strict_permissions is false, and the cache has no instances in that region.
func (l lister) unlessSkipped(err error, last roster.Answer) error {
	refusal, refused := errors.AsType[*aws.Refusal](err)
	if !refused || !refusal.Denied() || l.StrictPermissions || len(last.Records) > 0 {
		return err
	}
	l.addWarning(l.regionAt[refusal.Region], "", "region %s is left out: %v", refusal.Region, err)
	return nil
}
