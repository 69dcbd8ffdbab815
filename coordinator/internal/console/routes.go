package console

import (
	"net/http"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	api "github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
)

// wiring holds the services and the parts that several pages share, while New builds the pages. No page keeps it.
type wiring struct {
	Config
	database       *database
	monitor        *monitor
	cluster        *cluster
	layout         *layout
	sealer         *sealer
	linker         *linker
	subjectFinder  *subjectFinder
	denialReader   *denialReader
	trafficReader  *trafficReader
	nearest        *nearestReader
	overrideReader *overrideReader
	blocker        *blocker
	downloader     *downloader
}

func newWiring(c Config) (*wiring, error) {
	templates, err := parseTemplates()
	if err != nil {
		return nil, err
	}
	w := &wiring{Config: c}
	w.database = &database{store: c.Policies.Store}
	w.monitor = newMonitor(c.Fleet)
	w.cluster = &cluster{database: w.database, monitor: w.monitor, fleet: c.Fleet, ownFindings: c.Findings, shares: c.Shares, outlook: c.Outlook, stops: c.Traffic.Stops}
	w.layout = &layout{database: w.database, cluster: w.cluster, templates: templates, dev: c.Playground != nil}
	w.sealer = &sealer{guard: c.Guard}
	w.linker = &linker{database: w.database, sealer: w.sealer, customerStore: c.Customers.Store}
	w.subjectFinder = &subjectFinder{
		database: w.database, cluster: w.cluster, sealer: w.sealer, ledger: c.Usage.Ledger, names: c.Policies.Names, customerStore: c.Customers.Store,
	}
	w.denialReader = &denialReader{database: w.database, cluster: w.cluster, linker: w.linker, history: c.Denials.History}
	w.trafficReader = &trafficReader{database: w.database, monitor: w.monitor, history: c.Traffic}
	w.nearest = &nearestReader{database: w.database, linker: w.linker, usageAPI: c.Usage}
	w.overrideReader = &overrideReader{database: w.database, linker: w.linker, guard: c.Guard, policyAPI: c.Policies}
	w.blocker = &blocker{database: w.database, blockAPI: c.Blocks}
	w.downloader = &downloader{database: w.database}
	return w, nil
}

// routes builds the pages, in the order of the menu.
func (w *wiring) routes() http.Handler {
	sessions := &sessions{database: w.database, guard: w.Guard}
	rt := &router{mux: http.NewServeMux(), sessions: sessions, layout: w.layout, monitor: w.monitor, once: &onceGuard{layout: w.layout}}
	w.routeOverview(rt)
	w.routeCustomers(rt)
	w.routeUsage(rt)
	w.routeBreakdown(rt)
	w.routeHotSpots(rt)
	w.routeBlocks(rt)
	w.routePolicies(rt)
	w.routeRegions(rt)
	w.routeHistory(rt)
	rt.get("banner", readProcedure, w.layout.banner)
	rt.get("", readProcedure, notFound)

	// These routes need no session.
	signIn := &signInPage{layout: w.layout, database: w.database, sessions: sessions, guard: w.Guard}
	rt.mux.HandleFunc("GET /console/sign-in", signIn.show)
	rt.mux.HandleFunc("POST /console/sign-in", signIn.submit)
	rt.mux.HandleFunc("POST /console/sign-out", signOut)
	rt.mux.HandleFunc("GET /console/assets/{name}", serveAsset)
	return protect(rt.mux)
}

func (w *wiring) routeOverview(rt *router) {
	overview := &overviewPage{
		layout: w.layout, database: w.database, monitor: w.monitor, cluster: w.cluster,
		trafficReader: w.trafficReader, playground: w.Playground,
	}
	rt.get("{$}", readProcedure, overview.show)
	if w.Playground != nil {
		rt.post("playground", api.PolicyServiceApplyProcedure, overview.play)
	}
}

func (w *wiring) newCustomerPage() *customerPage {
	return &customerPage{
		layout: w.layout, database: w.database, monitor: w.monitor, cluster: w.cluster,
		sealer: w.sealer, subjectFinder: w.subjectFinder, denialReader: w.denialReader,
		policyAPI: w.Policies, customerAPI: w.Customers, usageAPI: w.Usage, blockAPI: w.Blocks, denialAPI: w.Denials,
	}
}

func (w *wiring) routeCustomers(rt *router) {
	customer := w.newCustomerPage()
	rt.get("customer", readProcedure, customer.show)

	lookup := &lookupPage{database: w.database, sealer: w.sealer, customerPage: customer, names: w.Policies.Names}
	rt.post("customer", readProcedure, lookup.submit)
	rt.get("subject", readProcedure, lookup.explainSubject)

	limit := &limitActions{
		database: w.database, cluster: w.cluster, subjectFinder: w.subjectFinder, customerPage: customer,
		fleet: w.Fleet, policyAPI: w.Policies, usageAPI: w.Usage,
	}
	rt.post("customer/override", api.PolicyServiceSetOverrideProcedure, limit.act("override", limit.override))
	rt.post("customer/remove", api.PolicyServiceSetOverrideProcedure, limit.act("remove", limit.removeOverride))
	rt.post("customer/grant", api.UsageServiceGrantProcedure, limit.act("grant", limit.grant))
	rt.post("customer/withdraw", api.GrantServiceWithdrawGrantProcedure, limit.act("withdraw", limit.withdraw))
	rt.post("customer/reset", api.LimiterServiceResetProcedure, limit.act("reset", limit.reset))

	profile := &profileActions{
		layout: w.layout, database: w.database, blocker: w.blocker, customerPage: customer,
		customerAPI: w.Customers, appAPI: w.App,
	}
	rt.post("customer/add-key", api.CustomerServiceAddCustomerKeyProcedure, profile.addKey)
	rt.post("customer/revoke-key", api.CustomerServiceRemoveCustomerKeyProcedure, profile.revokeKey)
	rt.post("customer/plan", api.CustomerServiceSetCustomerProcedure, profile.changePlan)
	rt.post("customer/cancel-change", api.CustomerServiceSetCustomerProcedure, profile.act("cancel-change", profile.cancelChange))
	rt.post("customer/cap", api.CustomerServiceSetCustomerProcedure, profile.act("cap", profile.setCap))
	rt.post("customer/block", api.BlockServiceSetBlockProcedure, profile.act("block", profile.block))
	rt.post("customer/unblock", api.BlockServiceRemoveBlockProcedure, profile.act("unblock", profile.unblock))

	customers := &customersPage{
		layout: w.layout, database: w.database, sealer: w.sealer, downloader: w.downloader,
		customerPage: customer, lookupPage: lookup, customerAPI: w.Customers, denials: w.Denials.History.Store,
	}
	rt.get("customers", readProcedure, customers.show)
	rt.post("customers", readProcedure, w.sealer.submitSearch("customers"))
	rt.get("customers.csv", readProcedure, customers.download)

	signUp := &signUpPage{layout: w.layout, database: w.database, appAPI: w.App}
	rt.get("customers/new", appv1connect.AppServiceCreateCustomerProcedure, signUp.show)
	rt.post("customers/new", appv1connect.AppServiceCreateCustomerProcedure, signUp.submit)
}

func (w *wiring) routeUsage(rt *router) {
	usage := &usagePage{
		layout: w.layout, database: w.database, monitor: w.monitor, sealer: w.sealer, linker: w.linker,
		names: w.Policies.Names, usageAPI: w.Usage,
	}
	rt.get("usage", readProcedure, usage.show)

	export := &usageExportPage{layout: w.layout, database: w.database, downloader: w.downloader, ledger: w.Usage.Ledger, customers: w.Usage.Customers}
	rt.get("usage-export", readProcedure, export.show)
	rt.get("usage.csv", readProcedure, export.download)

	review := &usageReviewPage{layout: w.layout, database: w.database, linker: w.linker, usageAPI: w.Usage}
	rt.get("usage-review", readProcedure, review.show)
	rt.post("usage-review", appv1connect.BillingServiceSetIncludedProcedure, review.decide)
}

func (w *wiring) routeHotSpots(rt *router) {
	hotSpots := &hotSpotsPage{layout: w.layout, database: w.database, monitor: w.monitor, linker: w.linker, nearest: w.nearest}
	rt.get("hot-spots", readProcedure, hotSpots.show)

	denials := &denialsPage{layout: w.layout, database: w.database, denialReader: w.denialReader}
	rt.get("denials", readProcedure, denials.show)
}

func (w *wiring) routeBlocks(rt *router) {
	blocks := &blocksPage{
		layout: w.layout, database: w.database, linker: w.linker, denialReader: w.denialReader, blocker: w.blocker, blockAPI: w.Blocks,
	}
	rt.get("blocks", readProcedure, blocks.show)
	rt.post("blocks", api.BlockServiceSetBlockProcedure, blocks.act("block", blocks.blockTyped))
	rt.post("blocks/remove", api.BlockServiceRemoveBlockProcedure, blocks.act("unblock", w.blocker.remove))
}

func (w *wiring) routePolicies(rt *router) {
	policies := &policiesPage{layout: w.layout, database: w.database, monitor: w.monitor, cluster: w.cluster, trafficReader: w.trafficReader}
	rt.get("policies", readProcedure, policies.show)

	policy := &policyPage{
		layout: w.layout, database: w.database, monitor: w.monitor, cluster: w.cluster,
		linker: w.linker, denialReader: w.denialReader, overrideReader: w.overrideReader,
		trafficReader: w.trafficReader, nearest: w.nearest,
	}
	rt.get("policy", readProcedure, policy.show)

	overrides := &overridesPage{
		layout: w.layout, database: w.database, sealer: w.sealer,
		overrideReader: w.overrideReader, downloader: w.downloader, policyAPI: w.Policies,
	}
	rt.get("overrides", readProcedure, overrides.show)
	rt.post("overrides", readProcedure, w.sealer.submitSearch("overrides"))
	rt.get("overrides.csv", readProcedure, overrides.download)

	editor := &editorPage{layout: w.layout, database: w.database, policyAPI: w.Policies}
	rt.get("policies/edit", api.PolicyServiceApplyProcedure, editor.show)
	rt.post("policies/edit", api.PolicyServiceApplyProcedure, editor.submit)

	fill := &fillPage{layout: w.layout, database: w.database, policyAPI: w.Policies}
	rt.get("policies/fill", api.PolicyServiceApplyProcedure, fill.serve)
	rt.post("policies/fill", api.PolicyServiceApplyProcedure, fill.serve)
}

func (w *wiring) routeRegions(rt *router) {
	regions := &regionsPage{layout: w.layout, database: w.database, regionAPI: w.Regions}
	rt.get("regions", readProcedure, regions.show)
	rt.post("regions/drain", api.TopologyServiceDrainRegionProcedure, regions.drain)
	rt.post("regions/resume", api.TopologyServiceResumeRegionProcedure, regions.resume)
	rt.post("regions/remove", api.TopologyServiceRemoveRegionProcedure, regions.remove)
}

func (w *wiring) routeHistory(rt *router) {
	history := &historyPage{layout: w.layout, database: w.database, policyStore: w.Policies.Store}
	rt.get("history", readProcedure, history.show)

	revision := &revisionPage{layout: w.layout, database: w.database, policyAPI: w.Policies}
	rt.get("revision", readProcedure, revision.show)
	rt.get("rollback", api.PolicyServiceRollbackProcedure, revision.rollback)
	rt.post("rollback", api.PolicyServiceRollbackProcedure, revision.rollback)

	audit := &auditPage{layout: w.layout, database: w.database, linker: w.linker, auditAPI: handlers.Audit{Store: w.Policies.Store}}
	rt.get("audit", readProcedure, audit.show)
}
