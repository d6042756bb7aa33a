package inventory

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/inventory/internal/roster"
	"gopkg.in/yaml.v3"
)

// ec2Patience is how long EC2 is waited for where its last answer can stand in.
const ec2Patience = 9 * time.Second

// ec2Source is the source of an aws_ec2 file.
type ec2Source struct {
	path string
	root *yaml.Node
}

func (s ec2Source) Read(ctx context.Context, listing Listing, files *config.Files, p *config.Problems) Yield {
	f := &ec2File{files: files, problems: &config.Problems{}}
	f.decode(s.root)
	y := Yield{Dynamic: true, Regions: f.regions}
	var regions []ec2Region
	if f.problems.Count() == 0 && listing != Unlisted {
		regions = f.list(ctx, s.path, listing)
		y.Regions = f.regions
	}
	if f.problems.Count() == 0 {
		y.Stale = slices.ContainsFunc(regions, func(r ec2Region) bool { return r.stale })
		y.Groups, y.Machines = f.construct(f.hosts(regions, listing))
	}
	if f.problems.Count() > 0 {
		y.Groups = nil
	} else if len(y.Machines) == 0 && listing != Unlisted {
		f.warn(f.Filters, "", "EC2 lists no instance for this file: check regions, filters, and the account")
	}
	p.Absorb(f.problems.Err())
	p.Absorb(&config.Error{Problems: f.problems.Warnings()})
	return y
}

// ec2Region is what is known of a region.
type ec2Region struct {
	name string
	roster.Answer
	stale bool
	err   error
}

// lister asks the regions of a file.
type lister struct {
	*ec2File
	listing  Listing
	roster   roster.Roster
	cache    roster.Cache
	deadline time.Time // of calls for which the cache has an answer
}

// list asks all regions at once.
func (f *ec2File) list(ctx context.Context, path string, listing Listing) []ec2Region {
	options := aws.Options{Profile: f.Profile, RoleARN: f.RoleARN, Region: append(slices.Clone(f.regions), f.Region)[0]}
	l := lister{
		ec2File: f, listing: listing, roster: roster.Roster{Query: f.query, Name: f.validName},
		cache: roster.NewCache(path, options), deadline: time.Now().Add(ec2Patience),
	}
	var err error
	if listing != Offline {
		l.roster.Session, err = aws.Open(ctx, options)
	}
	if err == nil && len(f.regions) == 0 {
		f.regions, err = l.allRegions(ctx)
	}
	if err != nil {
		f.problem(nil, "", "%v", err)
		return nil
	}
	regions := make([]ec2Region, len(f.regions))
	var wg sync.WaitGroup
	for at, name := range f.regions {
		wg.Go(func() { regions[at] = l.region(ctx, name) })
	}
	wg.Wait()
	f.report(regions)
	return regions
}

// report tells each kind of failure once: most are the same in all regions.
func (f *ec2File) report(regions []ec2Region) {
	told := map[string]bool{}
	for _, r := range regions {
		switch code := aws.Code(r.err); {
		case r.err == nil, told[code]:
		case errors.Is(r.err, aws.ErrNoCredentials):
			f.problem(nil, "", "%v", r.err)
			return
		default:
			f.problem(f.regionAt[r.name], "", "%v", r.err)
			told[code] = true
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
	hurried, cancel := context.WithDeadline(ctx, l.deadline.Add(-ec2Patience/2)) // the regions need time too
	defer cancel()
	regions, err := l.roster.Session.Regions(hurried, l.Region)
	if roster.Outage(err) {
		l.warn(nil, "", "the regions are those of the last answer: %v", err)
		return known, nil
	}
	return regions, err
}

func (l lister) region(ctx context.Context, name string) ec2Region {
	if l.listing == Current {
		answer, err := l.roster.Current(ctx, name)
		return ec2Region{name: name, Answer: answer, err: l.unlessSkipped(err, roster.Answer{})}
	}
	last, err := l.cache.Read(name)
	if err != nil {
		l.warn(nil, "", "the last answer of EC2 cannot be read, so instances that it no longer lists are not missed: %v", err)
	}
	switch fits := l.roster.Fits(last); {
	case l.listing == Offline && fits:
		return ec2Region{name: name, Answer: last, stale: true}
	case l.listing == Offline:
		return ec2Region{name: name}
	}
	return l.ask(ctx, name, last)
}

func (l lister) ask(ctx context.Context, name string, last roster.Answer) ec2Region {
	fits, hurried := l.roster.Fits(last), ctx
	if fits {
		var cancel context.CancelFunc
		hurried, cancel = context.WithDeadline(ctx, l.deadline)
		defer cancel()
	}
	answer, err := l.roster.Next(hurried, name, last)
	switch {
	case ctx.Err() != nil:
		return ec2Region{name: name, err: ctx.Err()}
	case fits && roster.Outage(err):
		l.warn(l.regionAt[name], "", "the hosts in %s are those of EC2's last answer, which is %s old: %v",
			name, time.Since(last.Asked).Round(time.Second), err)
		return ec2Region{name: name, Answer: last, stale: true}
	case err != nil:
		return ec2Region{name: name, err: l.unlessSkipped(err, last)}
	}
	if err := l.cache.Write(name, answer); err != nil {
		l.warn(nil, "", "EC2's answer cannot be kept for an outage, or to miss an instance by (set XDG_CACHE_HOME): %v", err)
	}
	return ec2Region{name: name, Answer: answer}
}

// unlessSkipped follows strict_permissions: false, but not where hosts would vanish by it.
func (l lister) unlessSkipped(err error, last roster.Answer) error {
	refusal, refused := errors.AsType[*aws.Refusal](err)
	if !refused || !refusal.Denied() || l.StrictPermissions || len(last.Records) > 0 {
		return err
	}
	l.warn(l.regionAt[refusal.Region], "", "%s is left out: %v", refusal.Region, err)
	return nil
}
