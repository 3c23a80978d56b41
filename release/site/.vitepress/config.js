// The site shows the pages of docs/ as they are in the repository. `make docs` builds it.
import { cpSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";
import { slug } from "github-slugger";
import { defineConfig } from "vitepress";

const repository = "https://github.com/gregor-broker/gregor";
const read = (path) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

// listedPages returns the pages in the lists of an index, whose links are relative to the directory dir.
function listedPages(index, dir) {
  return [...index.matchAll(/^- \[(.+?)\]\((.+?)\.md\)/gm)].map(([, text, page]) => ({ text, link: posix.join(dir, page) }));
}

// The navigation has the lists of the manual's index and of each area's index. internal/lint checks that no page is missing there.
function sidebar() {
  return read("docs/README.md").split("\n## ").slice(1).flatMap((section) => {
    const text = section.split("\n")[0];
    const items = listedPages(section, "/");
    if (text !== "Areas") {
      return { text, collapsed: true, items };
    }
    return items.map((area) => ({ ...area, collapsed: true, items: listedPages(read(`docs${area.link}.md`), posix.dirname(area.link)) }));
  });
}

// A link that leaves docs/ leads to the repository, and a link to the index leads to the site's home page.
function rewriteLinks(md) {
  const render = md.renderer.rules.link_open;
  md.renderer.rules.link_open = (tokens, i, options, env, self) => {
    const href = tokens[i].attrGet("href");
    if (!/^(#|[a-z]+:)/.test(href)) {
      const target = posix.join("docs", posix.dirname(env.relativePath), href);
      tokens[i].attrSet("href", target.startsWith("docs/") ? href.replace("README.md", "index.md") : `${repository}/blob/HEAD/${target}`);
    }
    return render(tokens, i, options, env, self);
  };
}

function renderCodeBlocks(md) {
  const render = md.renderer.rules.fence;
  md.renderer.rules.code_block = render; // The theme styles only fenced blocks.
  md.renderer.rules.fence = (tokens, i, ...rest) =>
    tokens[i].info === "mermaid" ? `<MermaidDiagram source="${md.utils.escapeHtml(tokens[i].content)}" />` : render(tokens, i, ...rest);
}

export default defineConfig({
  title: "gregor",
  description: "The manual of gregor, a Kafka broker in one binary",
  head: [["link", { rel: "icon", href: `data:image/svg+xml,${encodeURIComponent(read("console/assets/icon.svg"))}` }]],
  base: process.env.DOCS_BASE,
  srcDir: "../../docs",
  outDir: "../../bin/site",
  cacheDir: "node_modules/.cache",
  rewrites: { "README.md": "index.md" },
  ignoreDeadLinks: "localhostLinks",
  // VitePress copies the pictures that a page shows, but not those that it links to.
  buildEnd: ({ srcDir, outDir }) => cpSync(srcDir, outDir, { recursive: true, filter: (file) => !/\.(md|go)$/.test(file) }),
  markdown: {
    // Anchors and braces mean the same as on GitHub.
    anchor: { slugify: (title) => slug(title) },
    attrs: { disable: true },
    config: (md) => md.use(rewriteLinks).use(renderCodeBlocks),
  },
  themeConfig: {
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: "local", options: { detailedView: true } },
    nav: [
      { text: "Emergencies", link: "/troubleshooting" },
      { text: "Changelog", link: `${repository}/blob/HEAD/CHANGELOG.md` },
      { text: "Source", link: repository },
    ],
  },
  vite: {
    build: { chunkSizeWarningLimit: 2000 }, // The search index is large, and loads only for a search.
    plugins: [{
      // The compiled pages import Vue, but no node_modules lies above docs/.
      name: "resolve-vue-from-here",
      resolveId(id) {
        return /^vue(\/|$)/.test(id) ? this.resolve(id, fileURLToPath(import.meta.url)) : null;
      },
    }],
  },
});
