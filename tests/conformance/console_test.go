package conformance

const browserAccept = "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

// redirectsToConsole wants a redirect, which no route of the API sends.
func (a *answer) redirectsToConsole() {
	a.p.Helper()
	if a.has("Location", "console/"); a.status != 302 {
		a.fatalf("want status 302")
	}
}

// consoleChecks are CON.
var consoleChecks = map[string]check{
	"CON-1": func(p *probe) {
		p.oursOnly()
		for _, s := range []*server{p.secured().anonymous(), p.open()} {
			if a := p.ask(s, "GET /console/", "").has("Content-Type", "text/html; charset=utf-8"); a.status != 200 {
				a.fatalf("want status 200")
			}
			p.ask(s, "GET /console", "").redirectsToConsole()
		}
		p.ask(p.secured().anonymous(), "GET /consoles", "").is(401, textAuthRequired)
	},
	"CON-5": func(p *probe) {
		p.oursOnly()
		secured, open := p.secured().anonymous(), p.open()
		for _, s := range []*server{secured, open} {
			p.ask(s, "GET /", "", browserAccept).redirectsToConsole()
		}
		p.ask(secured, "GET /", "", "Accept: */*").is(401, textAuthRequired)
		for _, a := range []*answer{
			p.ask(open, "GET /", "", "Accept: */*"),
			p.ask(open, "GET /?Action=ListQueues", "", browserAccept),
			p.ask(open, "GET /", "", browserAccept, "X-Amz-Target: AmazonSQS.ListQueues"),
		} {
			if a.header.Get("X-Amzn-Requestid") == "" {
				a.fatalf("want a response of the SQS API")
			}
		}
	},
	"CON-6": func(p *probe) {
		n := p.own(append(secure(), "NARAD_CONSOLE_ENABLED=false")...)
		n.Start()
		s := reach(n)
		root := s.as("admin", rootPassword)
		for _, line := range []string{"GET /", "GET /console", "GET /console/"} {
			p.ask(s, line, "", browserAccept).is(401, textAuthRequired)
			p.ask(root, line, "", browserAccept).is(404, "404 page not found")
		}
		p.signIn(root)
	},
}
