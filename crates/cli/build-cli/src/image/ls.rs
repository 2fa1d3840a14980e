//! `image ls` and `images`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use engine_json::{ClusterTag, ImageSummary, Time};
use format::{Listing, duration, short_id, size};
use image_reference::Reference;
use serde_json::{Value, json};

const NONE: &str = "<none>";

/// Arguments of `image ls` and `images`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only images with this name; `*` matches any text without `/`
    #[arg(value_name = "REPOSITORY[:TAG]")]
    reference: Option<String>,
    /// Show all images, including intermediate images
    #[arg(short, long)]
    all: bool,
    /// List the tags of the cluster, with the nodes that have their images
    #[arg(long, conflicts_with_all = ["all", "digests"])]
    cluster: bool,
    /// Show digests
    #[arg(long)]
    digests: bool,
    /// Only images that match, such as `dangling=true`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each image with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Do not truncate output
    #[arg(long)]
    no_trunc: bool,
    /// Only display ids
    #[arg(short, long)]
    quiet: bool,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut filters = parse_filters(&arguments.filter)?;
    if let Some(reference) = &arguments.reference {
        filters.add("reference", reference);
    }
    if arguments.cluster {
        let tags: Vec<ClusterTag> =
            context.engine.get(Route::new("/drover/tags").with_filters(&filters)).await?;
        return print_cluster_tags(context, &tags, &arguments);
    }
    let route = Route::new("/images/json").with_filters(&filters);
    let route = if arguments.all { route.with("all", "1") } else { route };
    let images: Vec<ImageSummary> = context.engine.get(route).await?;
    let now = context.console.now();
    let rows: Vec<Value> = images.iter().flat_map(|image| rows(image, &arguments, now)).collect();
    if arguments.quiet && arguments.format.is_none() {
        let ids: String =
            rows.iter().map(|row| format!("{}\n", row["ID"].as_str().unwrap_or_default())).collect();
        return Ok(context.console.write(&ids)?);
    }
    let listing = Listing { columns: columns(arguments.digests), extra: EXTRA, rows };
    let output = listing.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

fn print_cluster_tags(context: &mut Context, tags: &[ClusterTag], arguments: &Arguments) -> Result<()> {
    let now = context.console.now();
    let rows = tags.iter().map(|tag| {
        let (repository, name) = tag.name.rsplit_once(':').unwrap_or((tag.name.as_str(), NONE));
        json!({
            "Repository": repository,
            "Tag": name,
            "Architecture": tag.architecture,
            "ID": if arguments.no_trunc { tag.image.as_str() } else { short_id(&tag.image) },
            "TaggedSince": format!("{} ago", duration::human(now.since(tag.tagged_at))),
            "Node": tag.node,
            "Holders": if tag.holders.is_empty() { NONE.to_owned() } else { tag.holders.join(",") },
        })
    });
    let listing = Listing {
        columns: &[
            ("Repository", "REPOSITORY"),
            ("Tag", "TAG"),
            ("Architecture", "ARCHITECTURE"),
            ("ID", "IMAGE ID"),
            ("TaggedSince", "TAGGED"),
            ("Node", "NODE"),
            ("Holders", "HOLDERS"),
        ],
        extra: &[],
        rows: rows.collect(),
    };
    let template = arguments.format.as_deref().or(arguments.quiet.then_some("{{.ID}}"));
    Ok(context.console.write(&listing.render(template)?)?)
}

const EXTRA: &[(&str, &str)] = &[
    ("Digest", "DIGEST"),
    ("CreatedAt", "CREATED AT"),
    ("Containers", "CONTAINERS"),
    ("SharedSize", "SHARED SIZE"),
    ("UniqueSize", "UNIQUE SIZE"),
    ("VirtualSize", "SIZE"),
];

fn columns(digests: bool) -> &'static [(&'static str, &'static str)] {
    const PLAIN: &[(&str, &str)] = &[
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("ID", "IMAGE ID"),
        ("CreatedSince", "CREATED"),
        ("Size", "SIZE"),
    ];
    const WITH_DIGESTS: &[(&str, &str)] = &[
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("Digest", "DIGEST"),
        ("ID", "IMAGE ID"),
        ("CreatedSince", "CREATED"),
        ("Size", "SIZE"),
    ];
    if digests { WITH_DIGESTS } else { PLAIN }
}

/// Returns one row per name of the image.
fn rows(image: &ImageSummary, arguments: &Arguments, now: Time) -> Vec<Value> {
    let parse = |text: &String| Reference::parse_normalized(text).ok();
    let tagged: Vec<Reference> = image.repo_tags.iter().filter_map(parse).collect();
    let digested: Vec<Reference> = image.repo_digests.iter().filter_map(parse).collect();
    let mut names: Vec<&Reference> = tagged.iter().collect();
    for reference in &digested {
        if !names.iter().any(|name| name.is_same_repository(reference)) {
            names.push(reference);
        }
    }
    if names.is_empty() {
        return vec![row(image, arguments, now, [NONE; 3])];
    }
    let row_of = |name: &Reference| {
        let digest =
            digested.iter().find(|candidate| candidate.is_same_repository(name)).and_then(Reference::digest);
        let digest = digest.map_or_else(|| NONE.to_owned(), |digest| digest.to_string());
        row(image, arguments, now, [&name.familiar_name(), name.tag().unwrap_or(NONE), &digest])
    };
    names.into_iter().map(row_of).collect()
}

fn row(image: &ImageSummary, arguments: &Arguments, now: Time, name: [&str; 3]) -> Value {
    let [repository, tag, digest] = name;
    json!({
        "Repository": repository,
        "Tag": tag,
        "Digest": digest,
        "ID": if arguments.no_trunc { &image.id } else { short_id(&image.id) },
        "CreatedSince": format!("{} ago", duration::human(now.since(image.created_at()))),
        "CreatedAt": duration::go_time(&image.created_at().to_string()),
        "Size": size::decimal(image.size),
        "VirtualSize": size::decimal(image.size),
        "Containers": "N/A",
        "SharedSize": "N/A",
        "UniqueSize": "N/A",
    })
}
