// Replaces the page with a description of what it shows: the type View in browser.go.
addEventListener("load", () => {
  const all = selector => [...document.querySelectorAll(selector)];
  const shown = selector => all(selector).filter(e => e.getBoundingClientRect().width > 0);
  const right = e => e.getBoundingClientRect().right;
  const view = {
    Text: document.body.innerText,
    Headings: shown("h1, h2, h3, .overview").map(e => e.className == "overview" ? "(table)" : e.innerText),
    Boxes: shown(".drawing g").map(e => e.textContent),
    Gaps: shown(".timeline .gap").length,
    Overflows: [
      ...shown("body *").filter(e => right(e) > innerWidth),
      ...shown(".drawing text").filter(e => right(e) > right(e.parentNode.firstChild)),
    ].map(e => e.outerHTML.slice(0, 200)),
    MinTextHeight: Math.min(...shown(".drawing text").map(e => e.getBoundingClientRect().height), 100),
    Active: all("*").filter(e => e.id != "probe" && (e.matches("script, iframe, object, embed, form, [src]") ||
      e.getAttributeNames().some(name => name.startsWith("on")) ||
      !/^(#|data:,$)/.test(e.getAttribute("href") ?? "#"))).map(e => e.outerHTML),
    IsDark: getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 64,
    Height: document.documentElement.scrollHeight,
  };
  document.documentElement.textContent = "VIEW " + encodeURIComponent(JSON.stringify(view)) + " ";
});
