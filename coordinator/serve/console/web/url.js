// SPDX-License-Identifier: Apache-2.0
// Addresses of the API and of the console's pages. All state of a page is in its address.

/** Encodes path segments and the parameters that are not empty. */
export function url(segments, params = {}) {
  const present = Object.entries(params).filter(([, value]) => value != null && value !== "");
  const query = present.length > 0 ? `?${new URLSearchParams(present)}` : "";
  return `/${segments.map(encodeURIComponent).join("/")}${query}`;
}

export const pageHref = (segments, params) => `#${url(segments, params)}`;
export const nodeHref = (role, id) => pageHref(["overview", role, id]);
export const tableHref = ({ db, table }, params) => pageHref(["tables", db, table], params);

/** The inverse of pageHref. Throws if the address is malformed. */
export function parseHref(href) {
  const { pathname, searchParams } = new URL(href.slice(1), location.origin);
  return {
    path: pathname.split("/").filter(Boolean).map(decodeURIComponent),
    params: Object.fromEntries(searchParams),
  };
}
