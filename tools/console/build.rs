//! Lists the files of `web/` that the binary serves, and the pages of the manual that they name, for
//! `src/assets.rs`.

use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};

/// The other folders of `web/` are for development.
const FOLDERS: [&str; 2] = ["app", "vendor"];
const CONTENT_TYPES: [(&str, &str); 8] = [
    ("html", "text/html; charset=utf-8"),
    ("css", "text/css; charset=utf-8"),
    ("svg", "image/svg+xml"),
    ("png", "image/png"),
    ("js", "text/javascript; charset=utf-8"),
    ("mjs", "text/javascript; charset=utf-8"),
    ("txt", "text/plain; charset=utf-8"),
    ("md", "text/plain; charset=utf-8"),
];
/// At the top of `web/`, scripts and texts configure the development tools.
const TOP_EXTENSIONS: [&str; 4] = ["html", "css", "svg", "png"];
/// In the other folders of `docs/`, a file name is unique, and the console names a page by it.
const UNSERVED_DOCS: [&str; 2] = ["internals", "reference"];

fn main() -> std::io::Result<()> {
    let folder = |variable| PathBuf::from(std::env::var_os(variable).expect("cargo sets it"));
    let web = Path::new("web");
    let docs = Path::new("../../docs");
    let mut files = entries(web);
    files.retain(|path| TOP_EXTENSIONS.contains(&extension(path)));
    files.iter().for_each(|path| watch(path));
    for path in FOLDERS.map(|name| web.join(name)).into_iter().filter(|path| path.exists()) {
        watch(&path);
        walk(&path, &mut files);
    }
    let mut table = String::from("&[\n");
    let mut text = String::new();
    let mut add = |name: &str, path: &Path| {
        let Some((_, content_type)) = CONTENT_TYPES.iter().find(|(known, _)| *known == extension(path))
        else {
            return Ok(Vec::new());
        };
        let bytes = std::fs::read(path)?;
        let mut hasher = DefaultHasher::new();
        hasher.write(&bytes);
        let etag = format!("\"{:016x}\"", hasher.finish());
        let _ = writeln!(
            table,
            "Asset {{ path: {name:?}, content_type: {content_type:?}, etag: {etag:?}, \
             body: include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?})) }},"
        );
        Ok::<_, std::io::Error>(bytes)
    };
    for path in &files {
        let name = path.strip_prefix(web).expect("it was found there").to_string_lossy();
        text += &String::from_utf8_lossy(&add(&name, path)?);
    }
    let folders = entries(docs).into_iter().filter(|it| !UNSERVED_DOCS.iter().any(|name| it.ends_with(name)));
    let pages: Vec<_> = folders.flat_map(|folder| entries(&folder)).collect();
    for path in pages.iter().filter(|path| extension(path) == "md") {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if text.contains(&*name) {
            watch(path);
            add(&format!("manual/{name}"), path)?;
        }
    }
    std::fs::write(folder("OUT_DIR").join("assets.rs"), table + "]\n")
}

/// Lists a folder in sorted order, so that the binary is reproducible.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
    paths.sort();
    paths
}

fn walk(folder: &Path, files: &mut Vec<PathBuf>) {
    for path in entries(folder) {
        if path.is_dir() { walk(&path, files) } else { files.push(path) }
    }
}

fn extension(path: &Path) -> &str {
    path.extension().and_then(|it| it.to_str()).unwrap_or_default()
}

fn watch(path: &Path) {
    println!("cargo::rerun-if-changed={}", path.display());
}
