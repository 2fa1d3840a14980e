# .gitlab-ci.yml: deploys the default branch as the stack notes, and each other branch as a preview.
.drover:
  stage: deploy
  image: buildpack-deps:bookworm-scm
  timeout: 20m
  variables:
    GIT_SUBMODULE_STRATEGY: recursive     # the runner checks out the files of Git LFS by itself
  before_script:
    - prefix=$(mktemp -d)
    - curl -fsSL -o "$prefix/install.sh" "${DROVER_RELEASE_URL:?}/install.sh"
    - sh "$prefix/install.sh" --prefix "$prefix" "$DROVER_RELEASE_URL"
    - export PATH="$prefix/bin:$PATH"

production:
  extends: .drover
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  resource_group: production
  environment:
    name: production
  script:
    - drover stack deploy -c compose.yaml notes

# The name of a branch may contain shell syntax. The slugs have only lower-case letters, digits and hyphens.
preview:
  extends: .drover
  rules:
    - if: $CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH != $CI_DEFAULT_BRANCH
  resource_group: preview/$CI_COMMIT_REF_SLUG
  environment:
    name: preview/$CI_COMMIT_REF_SLUG
    url: https://notes-$CI_ENVIRONMENT_SLUG.$PREVIEW_DOMAIN
    on_stop: remove-preview
  script:
    - export STACK="notes-$CI_ENVIRONMENT_SLUG"
    - drover stack deploy -c compose.yaml -c compose.preview.yaml "$STACK"

# GitLab starts this job when the branch is deleted.
remove-preview:
  extends: .drover
  rules:
    - if: $CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH != $CI_DEFAULT_BRANCH
      when: manual
      allow_failure: true
  resource_group: preview/$CI_COMMIT_REF_SLUG
  environment:
    name: preview/$CI_COMMIT_REF_SLUG
    action: stop
  variables:
    GIT_STRATEGY: none                    # there is no branch to check out
  script:
    - drover stack rm --accept-risk owned-secret "notes-$CI_ENVIRONMENT_SLUG"
