/**
 * In the workspace, the page is built from its sources when it is first requested, so it is never stale. Packing
 * replaces this module with one that contains the result: see `scripts/pack/stage.ts`.
 */

export interface PageAssets {
  readonly script: string;
  readonly style: string;
}

export async function loadPage(): Promise<PageAssets> {
  const { buildPage } = await import(new URL('../page/build.ts', import.meta.url).href);
  return await buildPage();
}
